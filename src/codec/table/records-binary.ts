/** assembly/records.ts, compiled. The build replaces this module (scripts/assemble.js). */
export const RECORDS_BASE64: string = ''
