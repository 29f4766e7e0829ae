/** Programs of 0.9.0. */
import type { CloseReport, Metastore, MetastoreOptions, UnshippedWrites } from 'waymark'

export const hasty: Pick<MetastoreOptions, 'uploadOnCloseMs'> = { uploadOnCloseMs: 500 }

export async function shutDown(store: Metastore): Promise<UnshippedWrites[]> {
  await store.close()
  const report: CloseReport | undefined = store.closeReport
  return report?.unshipped ?? []
}

export function isCleanUpDue(store: Metastore): boolean {
  return store.isOverdue(86_400_000)
}
