import { quotasFromWire } from '../../state/codec/quota-wire.js';
import { revisionOfQuotas, type QuotaTable } from '../../state/quotas/table.js';
import { recordsThrough, type ReplayRange } from './frames.js';

/** Returns the last archived quotas from before a moment. Of several changes between two frames, the archive has only the result. */
export async function quotasAt(range: ReplayRange): Promise<QuotaTable | undefined> {
  let found = range.backup.quotas;
  for await (const { frame } of recordsThrough(range.segments, range.last)) {
    const { quotas } = frame;
    // The file begins a little before its backup.
    if (quotas === undefined || quotas.revision <= revisionOfQuotas(found)) continue;
    if (range.isTime || quotas.storeRevision < range.revision) found = quotasFromWire(quotas);
  }
  return found;
}
