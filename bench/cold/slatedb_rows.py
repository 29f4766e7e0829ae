"""SlateDB's side of slatedb.ts. The argument is JSON, and names the step.

write: reads rows from stdin into a directory. A row is the lengths of key and value, a byte each,
then both. Two zeros end a run.
read: answers each line of stdin, a key in hex, with the key and value that it finds.
"""
import asyncio
import json
import sys

from slatedb import uniffi as slate

PATH = "db"
BATCH_ROWS = 10_000
PARTITION_PREFIX_BYTES = 21
# Without compaction the runs stay as Waymark has them. The tables of one run do not overlap.
SETTINGS = {
    "compactor_options": None,
    "garbage_collector_options": None,
    "wal_enabled": False,
    "l0_max_ssts": 100_000,
    "l0_max_ssts_per_key": 100_000,
    "compression_codec": "Lz4",
}


def builder_of(store, more):
    settings = slate.Settings.default()
    for name, value in {**SETTINGS, **more}.items():
        settings.set(name, json.dumps(value))
    builder = slate.DbBuilder(PATH, store)
    builder.with_settings(settings)
    # A seek can use no filter of keys, and each run has each partition.
    builder.with_filter_policies([])
    return builder


async def write(job):
    store = slate.ObjectStoreBuilder(slate.ObjectStoreType.LOCAL)
    store.with_config("local_path", job["folder"])
    builder = builder_of(store.build(), {})
    builder.with_sst_block_size(slate.SstBlockSize[f"BLOCK{job['blockKiB']}_KIB"])
    db = await builder.build()
    read = sys.stdin.buffer.read
    batch, rows = slate.WriteBatch(), 0
    while lengths := read(2):
        if lengths[0] > 0:
            batch.put(read(lengths[0]), read(lengths[1]))
            rows += 1
        if rows > 0 and (rows == BATCH_ROWS or lengths[0] == 0):
            await db.write(batch)
            batch, rows = slate.WriteBatch(), 0
        if lengths[0] == 0:
            await db.flush_with_options(slate.FlushOptions(flush_type=slate.FlushType.MEM_TABLE))
    await db.shutdown()


async def open_to_read(job):
    store = slate.ObjectStoreBuilder(slate.ObjectStoreType.S3)
    for name, value in job["s3"].items():
        store.with_config(name, value)
    local = {
        "object_store_cache_options.root_folder": job["folder"],
        "object_store_cache_options.max_cache_size_bytes": job["cacheBytesMax"],
        "object_store_cache_options.part_size_bytes": job["partBytes"],
    }
    builder = builder_of(store.build(), local if job["partBytes"] else {})
    blocks, indexes = (
        slate.DbCache.new_foyer_cache(slate.FoyerCacheOptions(max_capacity=job[name], shards=1))
        for name in ("blockCacheBytesMax", "tableMemoryBytesMax")
    )
    builder.with_db_cache(slate.DbCache.new_split_cache(blocks, indexes), 1)
    return await builder.build()


async def last_up_to(db, key):
    options = slate.ScanOptions(
        durability_filter=slate.DurabilityLevel.MEMORY,
        dirty=False,
        read_ahead_bytes=1,
        cache_blocks=True,
        max_fetch_tasks=1,
        order=slate.IterationOrder.DESCENDING,
    )
    keys = slate.KeyRange(
        start=key[:PARTITION_PREFIX_BYTES], start_inclusive=True, end=key, end_inclusive=True
    )
    return await (await db.scan_with_options(keys, options)).next()


async def read(job):
    db = await open_to_read(job)
    for line in sys.stdin:
        key = bytes.fromhex(line)
        row = await (last_up_to(db, key) if job["call"] == "seek" else db.get_key_value(key))
        print(row.key.hex(), row.value.hex(), flush=True)
    await db.shutdown()


if __name__ == "__main__":
    JOB = json.loads(sys.argv[1])
    asyncio.run({"write": write, "read": read}[JOB["step"]](JOB))
