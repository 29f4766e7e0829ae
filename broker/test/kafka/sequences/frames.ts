/** Hand-made frames of each codec. known/producing.ts has those for which the brokers differ. */
import { FRAMES, type Frame } from '../../frames.ts'
import type { Run } from '../run.ts'
import { OLDEST } from './batches.ts'
import { createTopic } from './common.ts'
import { produceRequest } from './records.ts'

/** Sends the chosen frames. Each has its own partition, so that offsets agree. */
export function sendingFrames(isChosen: (frame: Frame) => boolean) {
  return async (run: Run): Promise<void> => {
    const chosen = FRAMES.filter(isChosen)
    const topic = await createTopic(run, 'topic', chosen.length)
    for (const [index, frame] of chosen.entries()) {
      const request = produceRequest(topic, frame.batch({ timestamps: [OLDEST] }), index)
      await run.ask('Produce', request, { from: 7 })
    }
  }
}
