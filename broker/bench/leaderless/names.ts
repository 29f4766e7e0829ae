/** The cases and details of the suite `leaderless`, by which the manual finds their figures. */
export const LEADERLESS = 'LeaderlessLog'
export const OWN = "Waymark's broker"
export const PUTS = 'PUTs for a GB'
export const GETS = 'GETs for a GB'

/** `events` is the average of a batch. */
export const SHAPES = [
  { partitions: 4, events: 1000 },
  { partitions: 100, events: 60 },
] as const
