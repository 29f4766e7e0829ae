/** The first module of the cleaner's thread. It is CommonJS, as shard-thread.cts is. */
void import('./cleaner-worker.ts')
