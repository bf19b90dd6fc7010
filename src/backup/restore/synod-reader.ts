import { basename, dirname, resolve } from 'node:path';
import { nodeDisk } from '../../nodejs/disk.js';
import { IncomingState } from '../../replica/state-file/incoming.js';
import { historyOf } from '../../state/history-id.js';
import { defaultSessionParameters } from '../../state/limits.js';
import { KeyValueStateMachine } from '../../state/machine.js';
import type { ImportedChange } from '../../state/mvcc/import.js';
import { emptyStore } from '../../state/mvcc/store.js';
import { tallyFor } from '../../state/mvcc/tally.js';
import { isTombstone, revisionOf, type Version } from '../../state/mvcc/version.js';
import { readSnapshot } from '../../storage/snapshots/stream.js';
import { SnapshotError } from './errors.js';
import {
  heldRevision,
  openingOf,
  type Loaded,
  type LoadOptions,
  type LoadTarget,
  type Opening,
  type SavedContent,
  type SnapshotReader,
} from './reader.js';

/** Reads a snapshot in Synod's format. */
export class SynodReader implements SnapshotReader {
  constructor(private readonly path: string) {}

  opening(): Promise<Opening> {
    return openingOf(chunksOf(this.path));
  }

  async content(): Promise<SavedContent> {
    const { path } = this;
    const { header, administration, leases } = await this.opening();
    const { sharding, layout, auth, isImporting } = administration;
    if (isImporting) throw new SnapshotError(`${path} holds an unfinished migration`);
    if (header?.revisions === undefined)
      throw new SnapshotError(`${path} is older than revisions and shards`);
    return {
      sharding,
      layout,
      auth,
      leases,
      revision: header.revisions.revision,
      clusterId: sharding?.rootClusterId ?? header.clusterId ?? '',
      history: historyOf(header, administration),
      quotas: administration.quotas,
      readChanges: (use) => use(presentKeys(path)),
    };
  }

  async load({ state, scratch }: LoadTarget, { onProgress }: LoadOptions): Promise<Loaded> {
    const incoming = new IncomingState(state, scratch);
    let bytes = 0;
    for await (const chunk of chunksOf(this.path)) {
      await incoming.take(chunk);
      bytes += chunk.length;
      onProgress?.(bytes, 'reading');
    }
    const { digest } = await incoming.finish();
    await incoming.install();
    state.ensureRevisions();
    const { layout } = state.administration;
    const { revision } = state.versions;
    return { digest, completeThrough: heldRevision({ revision, layout }) };
  }
}

async function* chunksOf(path: string): AsyncGenerator<Uint8Array> {
  const file = await nodeDisk(dirname(resolve(path))).open(basename(path));
  try {
    yield* (await readSnapshot(file, path)).chunks;
  } finally {
    await file.close();
  }
}

async function* presentKeys(path: string): AsyncGenerator<ImportedChange> {
  const found: Version[] = [];
  const state = new KeyValueStateMachine({ sessionParameters: defaultSessionParameters });
  const builder = state.builder((revisions, leases) => {
    const tally = tallyFor(revisions, leases, ({ limits }) => emptyStore(limits));
    const count = tally.add.bind(tally);
    tally.add = (kind, version): void => {
      count(kind, version);
      if (kind === 'newest' && !isTombstone(version)) found.push(version);
    };
    return tally;
  });
  for await (const chunk of chunksOf(path)) {
    builder.take(chunk);
    for (const version of found.splice(0)) yield { ...version, modRevision: revisionOf(version) };
  }
  builder.finish();
}
