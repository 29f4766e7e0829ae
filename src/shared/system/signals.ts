/** The signals that the commands obey. */
import { IS_WINDOWS } from './host.ts'

/** Windows has no SIGTERM. It sends SIGBREAK at Ctrl-Break, and SIGHUP when the console closes. */
export const STOP_SIGNALS: readonly NodeJS.Signals[] = IS_WINDOWS
  ? ['SIGINT', 'SIGBREAK', 'SIGHUP']
  : ['SIGTERM', 'SIGINT']

/** What interrupts a command that is no server. SIGHUP means that its terminal is gone. */
export const INTERRUPT_SIGNALS: readonly NodeJS.Signals[] = IS_WINDOWS
  ? STOP_SIGNALS
  : [...STOP_SIGNALS, 'SIGHUP']

/** Resolves with the first of STOP_SIGNALS. A second signal ends the process at once. */
export function firstSignal(): Promise<string> {
  return new Promise(resolve => {
    const onSignal = (signal: string): void => {
      for (const name of STOP_SIGNALS) process.off(name, onSignal)
      resolve(signal)
    }
    for (const name of STOP_SIGNALS) process.on(name, onSignal)
  })
}

/** Calls `reload` at each SIGHUP. Windows has no such signal to spare. */
export function onReloadSignal(reload: () => void): void {
  if (!IS_WINDOWS) process.on('SIGHUP', reload)
}
