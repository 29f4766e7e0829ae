/** The wire clients that make transactions in a chaos run. Each transaction is given a fate. */
import type { Dice } from '../../../test/support/dice.ts'
import { unlessRefused } from '../history/refusal.ts'
import { TRANSACTION_PARTITIONS, type TransactionClients } from '../history/transaction-topics.ts'
import { Transactor, type TransactorSettings } from '../history/transactor.ts'
import type { NextKey } from '../history/wire-clients.ts'
import { consumerOf, SESSION_MS, WireLoop, WireMember } from '../history/wire-loop.ts'
import type { Counts } from './counts.ts'
import { pause } from './repeater.ts'

/** dead: only its deadline, or the successor of its producer, ends the transaction. */
type Fate = 'committed' | 'aborted' | 'fenced' | 'dead' | 'paused'

/** Longer than a member's session, and shorter than the timeout of its transaction. */
const PAUSE_MS = SESSION_MS + 1_500
const MISHAP_PERCENT = 6
const ABORT_PERCENT = 20

/** The work that an actor does within a transaction. */
export interface Role {
  /** The fates, besides a commit and an abort, that its transactions meet. */
  readonly mishaps: readonly Fate[]
  /** @param midway is awaited once, between two requests @returns false: there was no work */
  fill(transactor: Transactor, dice: Dice, midway: () => Promise<void>): Promise<boolean>
  /** Its process has died, and another one takes its place. */
  forget(): void
}

/** Writes to a few partitions of all topics, and reads one of them. */
export function producerRole(
  clients: TransactionClients,
  { client: name, onEvent }: TransactorSettings,
  nextKey: NextKey,
): Role {
  const { input, outputs } = clients
  const reader = consumerOf(input, onEvent, name)
  let turns = 0
  return {
    mishaps: ['fenced', 'dead'],
    async fill(transactor, dice) {
      // In turn, because a member of a loop cannot commit until its partitions have new inputs.
      const partition = turns++ % TRANSACTION_PARTITIONS
      await Promise.all([
        transactor.write(input, partition, [undefined]),
        ...outputs.map(to =>
          transactor.write(to, dice.below(TRANSACTION_PARTITIONS), [nextKey(), nextKey()]),
        ),
      ])
      if (dice.chance(30)) await transactor.write(input, partition, [undefined])
      transactor.hasRead(await reader.poll(partition))
      return true
    },
    forget() {},
  }
}

/** A member of a consume-transform-produce loop. */
export function memberRole(
  clients: TransactionClients,
  { onEvent }: TransactorSettings,
  group: string,
): Role {
  const loop = new WireLoop(clients, onEvent, group)
  let member = new WireMember(clients.input, group)
  return {
    mishaps: ['paused', 'dead'],
    async fill(transactor, _, midway) {
      const offsets = await loop.transform(transactor, await member.share())
      if (offsets.length === 0) return false
      await midway()
      await transactor.consume(group, offsets, member.membership)
      return true
    },
    forget() {
      member = new WireMember(clients.input, group)
    },
  }
}

export class Actor {
  /** The fates that its transactions have yet to meet. */
  readonly #due: Fate[] = ['committed']
  readonly #settings: TransactorSettings
  readonly #role: Role
  readonly #counts: Counts
  readonly #prefix: string
  #transactor: Transactor | undefined
  #ids = 0
  #isDisturbed = false

  /** @param prefix begins its transactional ids */
  constructor(settings: TransactorSettings, role: Role, prefix: string, counts: Counts) {
    this.#settings = settings
    this.#role = role
    this.#prefix = prefix
    this.#counts = counts
  }

  get name(): string {
    return this.#settings.client
  }

  get isBehind(): boolean {
    return this.#due.length > 0
  }

  /**
   * An abort and one mishap become due, and further ones happen until calm() is called.
   * @param turn chooses the mishap
   */
  disturb(turn: number): void {
    const { mishaps } = this.#role
    this.#due.push(mishaps[turn % mishaps.length], 'aborted')
    this.#isDisturbed = true
  }

  calm(): void {
    this.#isDisturbed = false
  }

  /** One transaction. After a refusal, the next one has a new epoch. */
  async step(dice: Dice): Promise<void> {
    this.#transactor ??= await this.#start()
    if (await unlessRefused(this.#play(this.#transactor, this.#draw(dice), dice))) return
    this.#counts.add('transactions, refused')
    this.#transactor = undefined
  }

  #start(): Promise<Transactor> {
    return Transactor.start(this.#settings, `${this.#prefix} ${this.name} ${this.#ids}`)
  }

  #draw(dice: Dice): Fate {
    if (this.isBehind) return this.#due[0]
    if (this.#isDisturbed && dice.chance(MISHAP_PERCENT)) return dice.pick(this.#role.mishaps)
    return dice.chance(ABORT_PERCENT) ? 'aborted' : 'committed'
  }

  async #play(transactor: Transactor, fate: Fate, dice: Dice): Promise<void> {
    const { via, signal } = this.#settings
    const isEarly = dice.chance(50)
    const pauseIf = async (isNow: boolean): Promise<void> => {
      if (!isNow || fate !== 'paused') return
      this.#meet(fate)
      await pause(PAUSE_MS, signal)
    }
    if (!(await this.#role.fill(transactor, dice, () => pauseIf(isEarly)))) return
    await pauseIf(!isEarly)
    if (fate === 'paused') return await transactor.end('committed')
    if (fate === 'fenced') {
      this.#transactor = await this.#start()
      await transactor.haunt(via, dice.below(TRANSACTION_PARTITIONS))
    } else if (fate === 'dead') {
      // The first dead producer has no successor with its id.
      if (this.#due.includes(fate) || dice.chance(50)) this.#ids++
      this.#transactor = undefined
      this.#role.forget()
    } else await transactor.end(fate)
    this.#meet(fate)
  }

  #meet(fate: Fate): void {
    if (this.#due.includes(fate)) this.#due.splice(this.#due.indexOf(fate), 1)
    if (this.#role.mishaps.includes(fate)) this.#counts.add(`transactions, ${fate}`)
  }
}
