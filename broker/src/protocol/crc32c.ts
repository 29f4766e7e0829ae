/** CRC-32C, the checksum of record batches. */
import { type Crc32c, loadCrc32c } from 'waymark/internal'

export const crc32c: Crc32c = loadCrc32c()
