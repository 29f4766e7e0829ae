/** The names of the suite's details, which the manual shows. */
export const MAINTENANCE_COSTS = {
  cores: 'cores',
  gets: 'GETs a second',
  puts: 'PUTs a second',
  dollars: 'dollars a month',
  copies: 'copies of a byte',
} as const
