/**
 * A backup of several groups reads each of them in pages, at one revision. So that no compaction ends it, each group keeps a frozen view
 * for as long as the backup renews it. The view is local to the replica that was asked, and no part of the replicated state.
 */

import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Clock } from '../../runtime/clock.js';
import type { RunningRead } from '../../state/mvcc/disk/backend.js';
import type { KeyRange } from '../../state/mvcc/key-range.js';
import type { ReadView } from '../../state/reads/read-view.js';

export const renewalIntervalMs = 5000;
const keptForMs = 30_000 + renewalIntervalMs;
/** Each view keeps the changes that were in memory at its start. Further backups run without one. */
const viewsLimit = 2;

interface KeptView {
  readonly view: ReadView;
  readonly read: RunningRead;
  readonly hasRange: (range: KeyRange) => boolean;
  readonly revision: number;
  endMs: number;
}

export class BackupViews {
  /** By the id of the backup. */
  readonly #views = new Map<string, KeptView>();

  constructor(
    private readonly clock: Clock,
    private readonly closing: CancelSignal,
  ) {}

  /** @param view is kept if the backup has none yet */
  renew(id: string, revision: number, view: ReadView): void {
    const endMs = this.clock.now() + keptForMs;
    if (!this.#views.has(id) && this.#views.size < viewsLimit && revision >= view.compactRevision) {
      view.freeze();
      this.#views.set(id, {
        view,
        read: view.runningRead(),
        hasRange: view.rangesAt(revision),
        revision,
        endMs,
      });
      void this.#expire(id);
    }
    const kept = this.#views.get(id);
    if (kept === undefined) return;
    kept.endMs = endMs;
    kept.read.renew();
  }

  release(id: string): void {
    this.#views.get(id)?.read.end();
    this.#views.delete(id);
  }

  /** Returns undefined unless a view was frozen while this group had the keys. */
  find(range: KeyRange, revision: number): ReadView | undefined {
    return [...this.#views.values()].find((kept) => kept.revision === revision && kept.hasRange(range))?.view;
  }

  async #expire(id: string): Promise<void> {
    while (!this.closing.aborted && this.clock.now() < (this.#views.get(id)?.endMs ?? 0))
      await this.clock.sleep(renewalIntervalMs, this.closing);
    this.release(id);
  }
}
