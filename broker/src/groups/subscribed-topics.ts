/** The topics that the members of a group consume. Their offsets are not deleted. */
import { ProtocolError, WireReader } from '../protocol/wire.ts'
import type { GroupDescription } from './any-group.ts'
import { matcherOf } from './consumer/patterns.ts'
import type { TopicSource } from './consumer/subscriptions.ts'
import { CONSUMER, type GroupRow } from './rows.ts'

/** The ids of a group's topics. undefined: they cannot be told now, so it may consume any. */
export function subscribedIds(
  { topics }: TopicSource,
  { state, row, consumers }: GroupDescription,
): Set<string> | undefined {
  const isKnown = state === 'Stable' && row.protocolType === CONSUMER
  const names = consumers?.flatMap(one => one.topicNames) ?? (isKnown && subscribedNames(row))
  if (!names) return undefined
  const ids = new Set([...names].flatMap(name => topics.get(name)?.topicId ?? []))
  // Targets would not do: they lack the topics of a pattern until a later heartbeat.
  for (const pattern of new Set(consumers?.map(one => one.pattern))) {
    if (pattern === '') continue
    const fits = matcherOf(pattern)
    for (const { name, topicId } of topics.all()) if (fits(name)) ids.add(topicId)
  }
  return ids
}

/**
 * The topics of a classic group of consumers. The first fields of a member's metadata are:
 * i16 version | i32 count | (i16 length, topic) each.
 * @returns undefined when the bytes of a member are something else
 */
export function subscribedNames({ members }: GroupRow): Set<string> | undefined {
  const names = new Set<string>()
  try {
    for (const { metadata } of members) {
      const reader = new WireReader(Buffer.from(metadata))
      reader.int16()
      for (let left = reader.int32(); left > 0; left--) names.add(reader.text(reader.int16()))
    }
    return names
  } catch (error) {
    if (error instanceof ProtocolError) return undefined
    throw error
  }
}
