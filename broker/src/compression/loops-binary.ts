/**
 * broker/assembly/loops.ts, compiled. The build replaces this module (scripts/assemble.js), so that
 * each bundle has the bytes and reads no file. After tsc alone it is empty, and no loop runs.
 */
export const LOOPS_BASE64: string = ''
