/** The option `dataFormatMax`, which keeps a cluster on a format that an older release reads. */
import { DATA_FORMAT_MAX, THIS_WRITER, type Writer } from '../../codec/versions.ts'
import type { Logger } from '../base/logger.ts'

export interface FormatLimit {
  readonly dataFormatMax?: number | undefined
}

/** The newest data format that the options allow, and that this release knows. */
export function allowedFormat({ dataFormatMax = DATA_FORMAT_MAX }: FormatLimit): number {
  return Math.min(dataFormatMax, DATA_FORMAT_MAX)
}

/** The fields of a claim or lease. The members of every release respect the format in them. */
export function writerOf(limit: FormatLimit): Required<Writer> {
  return { ...THIS_WRITER, dataFormatMax: allowedFormat(limit) }
}

/** A format never falls, and to reject the option would only keep a working node down. */
export function warnIfExceeded(
  options: FormatLimit & { logger: Logger },
  dataFormat: number,
): void {
  const { dataFormatMax, logger } = options
  if (dataFormat <= allowedFormat(options)) return
  logger.warn(
    { dataFormat, dataFormatMax },
    `dataFormatMax is ${dataFormatMax}, but the cluster already has data format ${dataFormat}, ` +
      'and keeps it',
  )
}
