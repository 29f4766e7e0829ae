/** `waymark completion`: makes a shell's completion script from the declared commands. */
import { Argument, type Command } from 'commander'
import { command } from './arguments.ts'

const SCRIPTS = { bash: bashScript, zsh: zshScript, fish: fishScript }

/** A command, and the words that lead to it, for example ['members', 'add']. */
interface Entry {
  readonly path: readonly string[]
  readonly command: Command
}

export function addCompletionCommand(program: Command): void {
  command(program, 'completion', 'print a completion script for your shell', [
    'source <(waymark completion bash)   # in ~/.bashrc',
    'source <(waymark completion zsh)    # in ~/.zshrc, after compinit',
    'waymark completion fish > ~/.config/fish/completions/waymark.fish',
  ])
    .addArgument(new Argument('<shell>', 'the shell').choices(Object.keys(SCRIPTS)))
    .action((shell: keyof typeof SCRIPTS) => {
      process.stdout.write(SCRIPTS[shell](entriesOf(program, [])))
    })
}

/** Subcommands come before their parent, so the first entry that matches is the right one. */
function entriesOf(command: Command, path: readonly string[]): Entry[] {
  const below = command.commands.flatMap(one => entriesOf(one, [...path, one.name()]))
  return [...below, { path, command }]
}

function wordsAfter({ commands, registeredArguments }: Command): string {
  return [...commands.map(one => one.name()), ...(registeredArguments[0]?.argChoices ?? [])].join(
    ' ',
  )
}

function bashScript(entries: readonly Entry[]): string {
  const cases = entries.map(({ path, command }) => {
    const flags = [...command.options.map(({ long }) => long), '--help'].join(' ')
    const pattern = path.map(word => `${word} `).join('')
    return `    "${pattern}"*) choices="${wordsAfter(command)}" flags="${flags}" ;;`
  })
  return `_waymark() {
  local typed="\${COMP_WORDS[COMP_CWORD]}" before="" choices flags i
  for ((i = 1; i < COMP_CWORD; i++)); do before+="\${COMP_WORDS[i]} "; done
  case "$before" in
${cases.join('\n')}
  esac
  [[ $typed == -* ]] && choices=$flags
  COMPREPLY=($(compgen -W "$choices" -- "$typed"))
}
complete -o default -F _waymark waymark
`
}

function zshScript(entries: readonly Entry[]): string {
  return `autoload -U +X bashcompinit && bashcompinit\n${bashScript(entries)}`
}

function fishScript(entries: readonly Entry[]): string {
  const lines = entries.flatMap(({ path, command }) => {
    const complete = (more: string): string =>
      `complete -c waymark -n '__waymark_after "${path.join(' ')}${more}"'`
    const flags = command.options.map(option => {
      const description = option.description.replaceAll("'", "\\'")
      return `${complete(path.length > 0 ? '*' : '')} -l ${option.name()} -d '${description}'`
    })
    const words = wordsAfter(command)
    return words === '' ? flags : [`${complete('')} -f -a '${words}'`, ...flags]
  })
  return `function __waymark_after
  set -l before (commandline -opc)
  string match -q -- "$argv" "$before[2..-1]"
end
${lines.join('\n')}
`
}
