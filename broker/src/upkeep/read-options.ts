/** The options of upkeep's reads: what they need from the bucket comes after all clients' work. */
export const AS_UPKEEP = { priority: 'upkeep' } as const

/** The same from this node's replica. */
export const STALE_UPKEEP = { priority: 'upkeep', consistency: 'stale' } as const
