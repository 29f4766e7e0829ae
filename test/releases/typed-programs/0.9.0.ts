/** Programs of 0.9.0. */
import type { Metastore } from 'waymark'

export function shutDown(store: Metastore): Promise<void> {
  return store.close()
}
