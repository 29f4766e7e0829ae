/** Runs jobs one at a time. Their lanes take turns, so a long lane does not hold up a short one. */

/** It never rejects. */
type Job = () => Promise<void>

export class RoundRobin {
  /** The lane whose turn is next comes first. No lane is empty. */
  readonly #lanes = new Map<string, Set<Job>>()
  /** The lanes of each job that has not begun. */
  readonly #waiting = new Map<Job, Set<string>>()
  #isRunning = false

  add(lane: string, job: Job): void {
    this.#waiting.set(job, new Set())
    this.alsoIn(lane, job)
    if (!this.#isRunning) void this.#run()
  }

  /** Lets a job that has not begun stand in a further lane. It runs once, at its first turn. */
  alsoIn(lane: string, job: Job): void {
    if (this.#waiting.get(job)?.add(lane) === undefined) return
    this.#lanes.set(lane, (this.#lanes.get(lane) ?? new Set()).add(job))
  }

  async #run(): Promise<void> {
    this.#isRunning = true
    // The loop also visits the lanes that are set while it runs.
    for (const [, [job]] of this.#lanes) {
      for (const lane of this.#waiting.get(job) ?? []) this.#leave(lane, job)
      this.#waiting.delete(job)
      await job()
    }
    this.#isRunning = false
  }

  /** The lane has had its turn, and moves to the end. */
  #leave(lane: string, job: Job): void {
    const jobs = this.#lanes.get(lane) as Set<Job>
    jobs.delete(job)
    this.#lanes.delete(lane)
    if (jobs.size > 0) this.#lanes.set(lane, jobs)
  }
}
