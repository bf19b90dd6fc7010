import { contains, type KeyRange } from '../../state/mvcc/key-range.js';
import type { VersionedStore } from '../../state/mvcc/store.js';
import type { ServiceBackend } from '../../replica/service-backend.js';
import type { CancelSignal } from '../../runtime/cancellation.js';

interface Wait {
  readonly ranges: readonly KeyRange[];
  readonly wake: () => void;
}

/** Wakes calls when keys change. Costs nothing while none waits. */
export class KeyChanges {
  readonly #waits = new Set<Wait>();
  /** Finds those that wait for single keys. */
  readonly #byKey = new Map<string, Set<Wait>>();
  /** Those that wait for more than single keys. */
  readonly #byRange = new Set<Wait>();
  /** All changes of this store up to the revision were seen. */
  #store: VersionedStore | undefined;
  #revision = 0;

  constructor(private readonly backend: Pick<ServiceBackend, 'versions' | 'stateChanged'>) {
    backend.stateChanged.add(() => {
      if (this.#waits.size > 0) this.#wakeChanged();
    });
  }

  /** Resolves when a key in one of the ranges may have changed after this call, or when the signal aborts. */
  next(ranges: readonly KeyRange[], signal: CancelSignal): Promise<void> {
    if (signal.aborted) return Promise.resolve();
    if (this.#waits.size === 0) this.#catchUp();
    return new Promise((resolve) => {
      const wake = () => {
        this.#delete(wait);
        signal.removeEventListener('abort', wake);
        resolve();
      };
      const wait: Wait = { ranges, wake };
      this.#add(wait);
      signal.addEventListener('abort', wake);
    });
  }

  #add(wait: Wait): void {
    this.#waits.add(wait);
    for (const { key, end } of wait.ranges) {
      if (end !== undefined) this.#byRange.add(wait);
      else this.#byKey.set(key, (this.#byKey.get(key) ?? new Set()).add(wait));
    }
  }

  #delete(wait: Wait): void {
    this.#waits.delete(wait);
    this.#byRange.delete(wait);
    for (const { key } of wait.ranges) {
      const waits = this.#byKey.get(key);
      waits?.delete(wait);
      if (waits?.size === 0) this.#byKey.delete(key);
    }
  }

  #catchUp(): void {
    this.#store = this.backend.versions;
    this.#revision = this.#store?.revision ?? 0;
  }

  #wakeChanged(): void {
    const { versions } = this.backend;
    const next = this.#revision + 1;
    const isWhole = versions !== undefined && versions === this.#store && versions.historyRevision <= next;
    this.#catchUp();
    if (!isWhole) {
      for (const { wake } of this.#waits) wake();
      return;
    }
    for (const { change } of versions.changes(next)) {
      for (const { wake } of this.#byKey.get(change.key) ?? []) wake();
      for (const { ranges, wake } of this.#byRange)
        if (ranges.some((range) => contains(range, change.key))) wake();
    }
  }
}
