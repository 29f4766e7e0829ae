/**
 * An empty project outside the checkout, with Node and npm laid out as their installer for Windows
 * does, and a repository of this checkout to install from. wine-gaps.cts is its part under wine.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { cp, mkdir, readFile, rm, symlink, unlink, writeFile } from 'node:fs/promises'
import { createServer, type IncomingMessage } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { promisify } from 'node:util'
import { temporaryDirectory } from '../../support/temporary-directory.ts'
import { commitCopy } from '../commit-copy.ts'
import { modules, NODE_EXE, Program } from './runtimes.ts'

/** Git for Windows ends lines with CRLF by default, and makes no links. */
const AS_ON_WINDOWS = ['-c', 'core.autocrlf=true', '-c', 'core.symlinks=false']

const BUILD_TOOLS = ['assemblyscript', 'esbuild', 'typescript', 'waymark']

const onWindows = (path: string): string => `Z:${path.replaceAll('/', '\\')}`
/** Also for a path within a URL. Other arguments stay as they are. */
const onLinux = (argument: string): string => argument.replace(/\/?Z:/i, '').replaceAll('\\', '/')

async function run(command: string, ...args: string[]): Promise<string> {
  return (await promisify(execFile)(command, args)).stdout
}

/**
 * Leaves out the tests, the check of types, and the packages that only these need. They are most of
 * the files, and take minutes under wine. WAYMARK_WHOLE_INSTALL=1 keeps them.
 */
async function lighten(checkout: string): Promise<void> {
  type Json = Record<string, Record<string, unknown>>
  const edit = async (file: string, change: (json: Json) => void): Promise<void> => {
    const json = JSON.parse(await readFile(join(checkout, file), 'utf8'))
    change(json)
    await writeFile(join(checkout, file), JSON.stringify(json, null, 2))
  }
  const { workspaces } = JSON.parse(await readFile(join(checkout, 'package.json'), 'utf8'))
  for (const home of ['.', ...workspaces]) {
    for (const part of ['test', 'bench']) {
      await rm(join(checkout, home, part), { recursive: true, force: true })
    }
    await edit(
      `${home}/package.json`,
      ({ devDependencies: tools = {}, peerDependencies: peers = {} }) => {
        for (const list of [tools, peers]) {
          for (const name of Object.keys(list)) if (!BUILD_TOOLS.includes(name)) delete list[name]
        }
      },
    )
    await edit(`${home}/tsconfig.build.json`, ({ compilerOptions }) => {
      Object.assign(compilerOptions, { noCheck: true, types: [] })
    })
  }
}

const FAVOURS: Record<string, (...args: string[]) => Promise<unknown>> = {
  git: (...args) => run('git', ...AS_ON_WINDOWS, ...args),
  link: (target, path) => symlink(target, path),
  unlink: path => unlink(path),
}

export class WindowsProject implements AsyncDisposable {
  readonly folder: string
  readonly gitUrl: string
  readonly #directory: string
  /** Keeps other users of the machine from asking for favours. */
  readonly #secret = randomUUID()
  readonly #server = createServer((request, response) => {
    this.#serve(request).then(
      result => response.end(result),
      error => response.writeHead(500).end(String(error)),
    )
  })
  #variables: NodeJS.ProcessEnv = {}

  private constructor(directory: string) {
    this.#directory = directory
    this.folder = join(directory, 'my project')
    this.gitUrl = `git+file:///Z:${join(directory, 'waymark')}`
  }

  static async create(): Promise<WindowsProject> {
    const project = new WindowsProject(await temporaryDirectory())
    const edit = process.env.WAYMARK_WHOLE_INSTALL ? undefined : lighten
    await commitCopy(join(project.#directory, 'waymark'), edit)
    await mkdir(project.folder)
    await writeFile(join(project.folder, 'package.json'), '{ "private": true }')
    const variables = { ...(await project.#layOutNode()), ...(await project.#configureNpm()) }
    await once(project.#server.listen(0, '127.0.0.1'), 'listening')
    const { port } = project.#server.address() as AddressInfo
    const WAYMARK_LINUX_URL = `http://127.0.0.1:${port}/${project.#secret}`
    project.#variables = { ...variables, WAYMARK_LINUX_URL }
    return project
  }

  /** Runs `npm install` in the project, through cmd.exe. */
  async install(...packages: string[]): Promise<void> {
    const command = ['wine', 'cmd', '/c', 'npm', 'install', ...packages]
    const output = await new Program(command, this.folder, this.#variables).output()
    assert.match(output, /^added \d+ packages/m)
    assert.doesNotMatch(output, /\nended with \w+$/)
  }

  async #layOutNode(): Promise<NodeJS.ProcessEnv> {
    const home = join(this.#directory, 'nodejs')
    await mkdir(home)
    await symlink(NODE_EXE, join(home, 'node.exe'))
    await symlink(modules, join(home, 'node_modules'))
    await cp(join(modules, 'npm/bin/npm.cmd'), join(home, 'npm.cmd'))
    const gaps = join(import.meta.dirname, 'wine-gaps.cjs')
    return { WINEPATH: onWindows(home), NODE_OPTIONS: `--require "Z:${gaps}"` }
  }

  /** npm gets the settings and the downloads of Linux's npm. It builds in a path with a space. */
  async #configureNpm(): Promise<NodeJS.ProcessEnv> {
    const settings = JSON.parse(await run('npm', 'config', 'list', '--json'))
    const cache = join(this.#directory, 'npm cache')
    await mkdir(join(cache, '_cacache'), { recursive: true })
    for (const part of ['_cacache/content-v2', '_cacache/index-v5']) {
      await mkdir(join(settings.cache, part), { recursive: true })
      await symlink(join(settings.cache, part), join(cache, part))
    }
    // `npm run` sets these, with paths of Linux.
    const inherited = Object.keys(process.env).filter(name => /^(npm_|NODE$)/.test(name))
    return {
      ...Object.fromEntries(inherited.map(name => [name, undefined])),
      npm_config_userconfig: onWindows(settings.userconfig),
      npm_config_globalconfig: onWindows(settings.globalconfig),
      npm_config_registry: settings.registry,
      npm_config_cache: onWindows(cache),
      npm_config_audit: 'false',
      npm_config_update_notifier: 'false',
      npm_config_git: 'git',
    }
  }

  async #serve(request: IncomingMessage): Promise<unknown> {
    const [, secret, favour] = String(request.url).split('/')
    if (secret !== this.#secret) throw new Error('the URL lacks the secret')
    return FAVOURS[favour](...((await json(request)) as string[]).map(onLinux))
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#server.close()
    await rm(this.#directory, { recursive: true })
  }
}
