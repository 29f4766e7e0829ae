/** The `type` lines of a surface (losses.ts): what the compiler says of each export. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import {
  API,
  type Checker,
  ModifierFlags,
  type NodeHandle,
  SignatureKind,
  SymbolFlags,
  type Type,
  type Symbol as TypeSymbol,
} from 'typescript/unstable/sync'

/** The constructors of all other classes take parts of the store, which no program has. */
const BUILT_BY_USERS = /^(MetastoreError(Constructor)?|WaymarkLevel|LeaderlessLog)$/

/** abstract-level calls those with `_`, and sequenceIn() takes a part of the store. */
const INTERNAL_MEMBER = /^(#|__#|_[a-z]|prototype$|sequenceIn$)/

/** @param entries the source file of each module, by the name that programs import */
export function typeLines(
  checkout: string,
  entries: ReadonlyMap<string, string>,
  scratch: string,
): string[] {
  const config = join(scratch, 'tsconfig.json')
  const settings = {
    extends: join(checkout, 'tsconfig.json'),
    compilerOptions: { typeRoots: [join(checkout, 'node_modules/@types')] },
    include: [],
    files: [...entries.values()],
  }
  writeFileSync(config, JSON.stringify(settings))
  const api = new API({ cwd: checkout })
  try {
    const [{ checker, program }] = api.updateSnapshot({ openProjects: [config] }).getProjects()
    const exported = new Map<string, TypeSymbol>()
    for (const [name, file] of entries) {
      const source = program.getSourceFile(file)
      const module = source && checker.getSymbolAtLocation(source)
      if (module === undefined) throw new Error(`${file} is no module`)
      for (const symbol of checker.getExportsOfModule(module)) {
        const isAlias = (symbol.flags & SymbolFlags.Alias) !== 0
        exported.set(`${name} ${symbol.name}`, isAlias ? checker.getAliasedSymbol(symbol) : symbol)
      }
    }
    return new TypeWalk(checker, exported).lines()
  } finally {
    api.close()
  }
}

/** Of Node, the language, or a dependency. */
function isForeign(symbol: TypeSymbol | undefined): symbol is TypeSymbol {
  return symbol?.declarations.some(({ path }) => path.endsWith('.d.ts')) ?? false
}

function isHidden(declaration: NodeHandle | undefined): boolean {
  if (declaration === undefined || declaration.path.endsWith('.d.ts')) return false
  const { modifierFlags = 0 } = declaration.resolve() as { modifierFlags?: number }
  return (modifierFlags & (ModifierFlags.Private | ModifierFlags.Protected)) !== 0
}

class TypeWalk {
  readonly #checker: Checker
  readonly #exported: ReadonlyMap<string, TypeSymbol>
  /** The first name under which a type is exported. */
  readonly #names = new Map<Type, string>()
  readonly #paths = new Map<Type, string[]>()

  constructor(checker: Checker, exported: ReadonlyMap<string, TypeSymbol>) {
    this.#checker = checker
    this.#exported = exported
    for (const [name, symbol] of exported) {
      if ((symbol.flags & SymbolFlags.Type) === 0) continue
      const type = checker.getDeclaredTypeOfSymbol(symbol)
      if (!type.isIntrinsicType() && !this.#names.has(type)) this.#names.set(type, name)
    }
  }

  lines(): string[] {
    return [...this.#exported].flatMap(([name, symbol]) => {
      const lines: string[] = []
      if (symbol.flags & SymbolFlags.Type) {
        const type = this.#checker.getDeclaredTypeOfSymbol(symbol)
        const isFirst = this.#names.get(type) === name
        lines.push(...under(`type ${name}`, isFirst ? this.#inside(type) : this.#pathsOf(type)))
      }
      if (symbol.flags & SymbolFlags.Value) lines.push(...under(`value ${name}`, this.#of(symbol)))
      return lines
    })
  }

  #of(symbol: TypeSymbol): string[] {
    return this.#pathsOf(this.#checker.getTypeOfSymbol(symbol))
  }

  #pathsOf(type: Type | undefined): string[] {
    if (type === undefined) return []
    const name = this.#names.get(type)
    if (name !== undefined) return [`-> ${name}`]
    if (!this.#paths.has(type)) {
      // Ends the walk of a type that contains itself.
      this.#paths.set(type, [])
      this.#paths.set(type, this.#inside(type))
    }
    return this.#paths.get(type) ?? []
  }

  #inside(type: Type): string[] {
    const checker = this.#checker
    if (type.isUnionType()) return type.getTypes().flatMap(member => this.#pathsOf(member))
    if (type.isBooleanLiteralType()) return [String(type.value)]
    if (type.isLiteralType()) return [JSON.stringify(String(type.value)).replaceAll(' ', '_')]
    if (type.isIntrinsicType()) return [type.intrinsicName]
    if (!type.isObjectType() && !type.isIntersectionType()) return []
    const parameters = type.isTypeReference() ? checker.getTypeArguments(type) : []
    if (checker.isArrayType(type) || checker.isTupleType(type)) {
      return under(
        '[]',
        parameters.flatMap(element => this.#pathsOf(element)),
      )
    }
    const symbol = type.getSymbol()
    if (isForeign(symbol) && !symbol.name.startsWith('__')) {
      if (symbol.name === 'Uint8Array') return [symbol.name]
      const paths = parameters.flatMap((one, i) => under(`<${i}>`, this.#pathsOf(one)))
      return under(symbol.name, paths)
    }
    return [
      ...checker.getPropertiesOfType(type).flatMap(property => this.#property(property)),
      ...checker
        .getIndexInfosOfType(type)
        .flatMap(one => under('[]', this.#pathsOf(one.valueType))),
      ...this.#calls(type, SignatureKind.Call, '()'),
      ...(BUILT_BY_USERS.test(symbol?.name ?? '')
        ? this.#calls(type, SignatureKind.Construct, 'new')
        : []),
    ]
  }

  #property(property: TypeSymbol): string[] {
    if (INTERNAL_MEMBER.test(property.name) || isHidden(property.valueDeclaration)) return []
    const name = property.name.replace(/^__(@\w+)@\d+$/, '$1')
    return under(`.${name}`, isForeign(property) ? [] : this.#of(property))
  }

  #calls(type: Type, kind: SignatureKind, result: string): string[] {
    return this.#checker
      .getSignaturesOfType(type, kind)
      .filter(({ declaration }) => !isHidden(declaration))
      .flatMap(signature => [
        ...signature.getParameters().flatMap((one, i) => under(`(${i})`, this.#of(one))),
        ...under(result, this.#pathsOf(this.#checker.getReturnTypeOfSignature(signature))),
      ])
  }
}

function under(step: string, paths: readonly string[]): string[] {
  return paths.length === 0 ? [step] : paths.map(path => `${step} ${path}`)
}
