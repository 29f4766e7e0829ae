/**
 * The decoders here read more than some consumers do, because earlier releases have stored such
 * batches. They note what a consumer would fail at, and Produce acts on it (log/record-checks.ts).
 */
export class Flaws {
  /** Why Kafka refuses the bytes. */
  fault: string | undefined
  /** Only some consumers read the bytes, so the records must be compressed again. */
  isUnusual = false
  /** All consumers read the bytes if they begin with this header instead of their own. */
  header: Buffer | undefined
}
