/** Programs of 0.8.0. */
import type { Metastore } from 'waymark'

export async function holders(store: Metastore): Promise<string[]> {
  const { dataFormatHolders = [] } = await store.status()
  return dataFormatHolders.map(({ name }) => name)
}
