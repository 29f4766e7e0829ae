/** Programs of 0.10.0. */
import type { Metastore } from 'waymark'

export function shutDown(store: Metastore): Promise<void> {
  return store.close()
}
