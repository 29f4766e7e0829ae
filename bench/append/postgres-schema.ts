/**
 * append() and planFetch() in PostgreSQL's SQL. A *log* is a partition, which the client knows by
 * a number. The schema has only what the benchmark's calls need: it keeps no terms, no results for
 * repeated calls and no expiry of producers, and it registers no object before its commit.
 *
 * Invariants
 *  1. A transaction locks all its logs in ascending order, and only then their producers. So no
 *     two appends deadlock. APPEND locks in the order of its arrays, because PLANNER leaves it only
 *     nested loops over indexes.
 *  2. APPEND_WITH_PRODUCERS either accepts all batches, or fails with NEEDS_RULES and changes
 *     nothing. APPEND_EACH applies all rules, to any batches.
 */

/** Each prepared statement is planned once, for tables of any size. */
export const PLANNER: readonly string[] = [
  'plan_cache_mode=force_generic_plan',
  'jit=off',
  ...['seqscan', 'bitmapscan', 'hashjoin', 'mergejoin', 'memoize'].map(way => `enable_${way}=off`),
]

/** An SQLSTATE. */
export const NEEDS_RULES = 'WM001'
export const NO_PRODUCER = -1

/** The free space in pages lets an update stay in its page, where it changes no index. */
export const SCHEMA = `
-- No extent of the log is smaller than "least_bytes".
CREATE TABLE logs (
  id int8 PRIMARY KEY, start_offset int8 DEFAULT 0, next_offset int8 DEFAULT 0, least_bytes int8
) WITH (fillfactor = 20);

CREATE TABLE objects (id uuid PRIMARY KEY, bytes int8, unused_bytes int8);

-- An extent repeats the sizes of its object, so that a fetch needs no join.
CREATE TABLE extents (
  log int8, last_offset int8, base_offset int8, max_timestamp int8, byte_position int4, bytes int4,
  object uuid, object_bytes int4, footer_position int4,
  PRIMARY KEY (log, last_offset)
);

-- "batches" has the sequence, record count and base offset of the last five, the newest first.
CREATE TABLE producers (
  log int8, id int8, epoch int4, next_sequence int4, batches int8[],
  PRIMARY KEY (log, id)
) WITH (fillfactor = 20);

CREATE FUNCTION needs_rules() RETURNS int8[] LANGUAGE plpgsql AS $$
BEGIN
  RAISE 'a batch is not the next one of a known producer' USING ERRCODE = '${NEEDS_RULES}';
END $$;

CREATE FUNCTION append_each(uuid, int4, int4, int8[], int8[], int8[], int8[], int8[], int8[],
  int8[], int8[]) RETURNS TABLE (status text, first_offset int8) LANGUAGE plpgsql AS $$
DECLARE
  batch record;
  known producers;
  unused int8 := 0;
BEGIN
  PERFORM FROM logs WHERE id = ANY ($4) ORDER BY id FOR UPDATE;
  FOR batch IN SELECT * FROM unnest($4, $5, $6, $7, $8, $9, $10, $11)
    AS given (log, records, max_timestamp, byte_position, bytes, producer, epoch, sequence)
  LOOP
    SELECT * INTO known FROM producers WHERE log = batch.log AND id = batch.producer;
    SELECT known.batches[i + 2] INTO first_offset FROM generate_series(1, 13, 3) AS i
      WHERE known.epoch = batch.epoch
        AND known.batches[i : i + 1] = ARRAY[batch.sequence, batch.records];
    status := CASE
      WHEN batch.producer = ${NO_PRODUCER} THEN 'appended'
      WHEN first_offset IS NOT NULL THEN 'duplicate'
      WHEN batch.epoch < known.epoch THEN 'fenced'
      WHEN batch.epoch = known.epoch AND batch.sequence = known.next_sequence THEN 'appended'
      WHEN batch.epoch IS DISTINCT FROM known.epoch AND batch.sequence = 0 THEN 'appended'
      WHEN known.epoch IS NULL THEN 'unknown-producer'
      ELSE 'out-of-order' END;
    IF status <> 'appended' THEN
      unused := unused + batch.bytes;
      RETURN NEXT;
      CONTINUE;
    END IF;

    UPDATE logs SET next_offset = next_offset + batch.records,
        least_bytes = least(least_bytes, batch.bytes)
      WHERE id = batch.log RETURNING next_offset - batch.records INTO first_offset;
    UPDATE extents SET last_offset = last_offset + batch.records, bytes = bytes + batch.bytes,
        max_timestamp = greatest(max_timestamp, batch.max_timestamp)
      WHERE log = batch.log AND last_offset = first_offset - 1
        AND object = $1 AND byte_position + bytes = batch.byte_position;
    IF NOT FOUND THEN
      INSERT INTO extents VALUES (batch.log, first_offset + batch.records - 1, first_offset,
        batch.max_timestamp, batch.byte_position, batch.bytes, $1, $2, $3);
    END IF;
    IF batch.producer <> ${NO_PRODUCER} THEN
      INSERT INTO producers VALUES (batch.log, batch.producer, batch.epoch,
          (batch.sequence + batch.records) % 2147483648,
          ARRAY[batch.sequence, batch.records, first_offset]
            || CASE WHEN known.epoch = batch.epoch THEN known.batches[:12] END)
        ON CONFLICT (log, id) DO UPDATE SET epoch = excluded.epoch,
          next_sequence = excluded.next_sequence, batches = excluded.batches;
    END IF;
    RETURN NEXT;
  END LOOP;
  INSERT INTO objects VALUES ($1, $2, unused);
END $$;`

const CREATE_LOGS = 'INSERT INTO logs SELECT generate_series($1::int8, $2::int8)'

/** $1 to $3 are the object, and $4 to $8 have one new extent for each log, sorted by log. */
const ADD_EXTENTS = `
WITH moved AS (
  UPDATE logs SET next_offset = next_offset + records, least_bytes = least(least_bytes, bytes)
  FROM unnest($4::int8[], $5::int8[], $6::int8[], $7::int8[], $8::int8[])
    AS given (log, records, max_timestamp, byte_position, bytes)
  WHERE id = log RETURNING given.*, next_offset
), new_extents AS (
  INSERT INTO extents SELECT log, next_offset - 1, next_offset - records, max_timestamp,
    byte_position, bytes, $1::uuid, $2::int4, $3::int4 FROM moved
), new_object AS (
  INSERT INTO objects VALUES ($1, $2, 0)
), bases AS (
  SELECT array_agg(next_offset - records) AS offsets FROM moved
)`

/** Returns the base offsets of the extents. */
const APPEND = `${ADD_EXTENTS} SELECT to_json(offsets) FROM bases`

/** The same. $9 to $15 have the batches with producers; `extent` counts from 1. */
const APPEND_WITH_PRODUCERS = `${ADD_EXTENTS}, advanced AS (
  UPDATE producers SET next_sequence = (sequence + records) % 2147483648,
    batches = ARRAY[sequence, records, (SELECT offsets FROM bases)[extent] + records_before]
      || batches[:12]
  FROM unnest($9::int8[], $10::int8[], $11::int8[], $12::int8[], $13::int8[], $14::int8[],
    $15::int8[]) AS given (log, producer, epoch, sequence, records, extent, records_before)
  WHERE (producers.log, id, producers.epoch, next_sequence)
    = (given.log, producer, given.epoch, sequence)
  RETURNING 1
)
SELECT to_json(CASE (SELECT count(*) FROM advanced) WHEN cardinality($9) THEN offsets
  ELSE needs_rules() END) FROM bases`

/** Returns a row for each batch. */
const APPEND_EACH = `
SELECT status, to_json(first_offset) FROM append_each($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11)`

/**
 * Returns three JSON arrays: the start offsets of the requests, their next offsets, and the extents
 * of those that are not at the end of their log. A request gets enough extents for its budget, in
 * one scan of the index. That is exact for extents of one size, and else too many.
 */
const PLANS = `
SELECT concat('[[', array_to_string(array_agg(start_offset), ','),
  '],[', array_to_string(array_agg(next_offset), ','),
  '],[', string_agg(concat('[', (
    SELECT string_agg(concat('[', concat_ws(',', base_offset, last_offset, max_timestamp,
      byte_position, bytes, object_bytes, footer_position), ',"', object, '"]'), ',')
    FROM (
      SELECT * FROM extents WHERE log = logs.id AND last_offset >= first_offset
      ORDER BY last_offset LIMIT greatest(1, (budget + least_bytes - 1) / least_bytes)
    ) AS found
  ), ']'), ',') FILTER (WHERE first_offset < next_offset), ']]')`

/** The parameters are the offsets, budgets and logs of the requests. */
const FETCH = `${PLANS}
FROM unnest($1::int8[], $2::int8[], $3::int8[]) AS given (first_offset, budget, log_id)
JOIN logs ON id = log_id`

/** The same for the consecutive logs from $3 to $4, which one scan of their index finds. */
const FETCH_RANGE = `${PLANS}
FROM (
  SELECT *, ($1::int8[])[id - $3::int8 + 1] AS first_offset, ($2::int8[])[id - $3 + 1] AS budget
  FROM logs WHERE id BETWEEN $3 AND $4::int8
) AS logs`

export const STATEMENTS = {
  CREATE_LOGS,
  APPEND,
  APPEND_WITH_PRODUCERS,
  APPEND_EACH,
  FETCH,
  FETCH_RANGE,
}
export type Statement = keyof typeof STATEMENTS
