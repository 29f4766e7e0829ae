/** The memory limit of a container or a systemd unit, and the runtime's part of it. */

/** Infinity without a limit, for which runtimes give 0, 2^64 or nothing. */
export function memoryLimitBytes(): number {
  const bytes = process.constrainedMemory?.()
  return bytes > 0 && bytes <= Number.MAX_SAFE_INTEGER ? bytes : Number.POSITIVE_INFINITY
}

/** The runtime's own memory under load. From Node 24 on, its young generation grows further. */
export function runtimeBytes(): number {
  return Number.parseInt(process.versions.node, 10) >= 24 ? 300e6 : 200e6
}
