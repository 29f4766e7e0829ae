/** The version of Node that runs this process, or that another runtime imitates. */

export function nodeVersion(): string {
  return process.versions.node
}

/** @param other such as `22` or `20.19.0` */
export function isNodeOlderThan(other: string): boolean {
  const parts = nodeVersion().split('.')
  const differences = other.split('.').map((part, i) => Number(parts[i]) - Number(part))
  return (differences.find(difference => difference !== 0) ?? 0) < 0
}
