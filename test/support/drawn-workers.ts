/** The number of workers for a seed: any eight seeds in a row have all from 1 to 8. */
export function workersOf(seed: number): number {
  return 1 + ((seed * 3) % 8)
}
