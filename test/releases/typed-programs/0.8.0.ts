/** Programs of 0.8.0. */
import type { Metastore, ObjectBuilderOptions, TopicPartition } from 'waymark'

export async function holders(store: Metastore): Promise<string[]> {
  const { dataFormatHolders = [] } = await store.status()
  return dataFormatHolders.map(({ name }) => name)
}

export function reservedId(store: Metastore, tp: TopicPartition): Promise<string> {
  const options: ObjectBuilderOptions = { reserve: 100 }
  return store.objectBuilder(options).objectFor(tp)
}
