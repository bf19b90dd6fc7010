/** Runs `synod undo` for a page. Its plan stays in the memory of the replica, so a large one is left to the command. */

import { isUtf8 } from 'node:buffer';
import { z } from 'zod';
import { ShardServiceService } from '../../../gen/synod/shard/v1/shard.js';
import { TrailServiceService } from '../../../gen/synod/trail/v1/trail.js';
import { hasReason, type KeyLister } from '../../backup/key-states.js';
import { ControllerGuard, ControllersMayRun } from '../../backup/undo/controllers.js';
import { bytesOfStep, inCreationOrder, isWrite, type UndoStep } from '../../backup/undo/plan.js';
import { UndoReader } from '../../backup/undo/read.js';
import { Selection } from '../../backup/undo/selection.js';
import { preview, UndoWriter, type Report } from '../../backup/undo/write.js';
import { isResponseTooLarge } from '../../client/calls/retry-policy.js';
import { unitNamer } from '../../client/store/units.js';
import { FolderCounts } from '../../history/folders.js';
import { realClock } from '../../nodejs/clock.js';
import { fromBinaryString } from '../../runtime/bytes.js';
import { oneKey } from '../../state/mvcc/key-range.js';
import { binary } from '../binary.js';
import { PageError } from '../site.js';
import type { UndoOutcome, UndoQuery, UndoRow, UndoView } from '../store-protocol.js';
import { localClient, type LocalClient } from './local-client.js';
import { argumentOf, asPageError, type Viewer } from './viewer.js';

export const undoQuery = z
  .object({
    key: binary,
    isPrefix: z.boolean(),
    to: z.int().positive(),
    seen: z.int().positive().optional(),
    previewed: z.int().positive().optional(),
    deletesNew: z.boolean(),
    isOneChange: z.boolean().optional(),
    writes: z.boolean(),
  })
  .refine(({ key, isPrefix }) => key !== '' || isPrefix, 'the key is empty')
  .refine(({ writes, seen }) => !writes || seen !== undefined, 'a write needs the revision of its preview');

const limits = {
  /** Together less than `inCreationOrder` sorts without a temporary file. */
  writes: 20_000,
  writtenBytes: 4_000_000,
  rowsOfOutcome: 50,
  rowKeyBytes: 256 * 1024,
};

class TooLarge extends Error {}

/** A selection takes text, so one of other bytes selects the text before them, and its steps are filtered. */
function selectionOf({ key, isPrefix }: UndoQuery): Selection {
  const bytes = fromBinaryString(key);
  if (isUtf8(bytes))
    return isPrefix ? new Selection([bytes.toString()], [], []) : new Selection([], [bytes.toString()], []);
  const [text = ''] = bytes.toString().split('\ufffd');
  return new Selection([text], [], []);
}

/** One preview or one write. Its counters show its progress. */
export class Undo {
  readKeys = 0;
  doneKeys = 0;
  readonly #counts: Partial<Record<UndoOutcome, number>> = {};
  readonly #rows: UndoRow[] = [];
  readonly #writtenFolders = new FolderCounts();
  #rowKeyBytes = 0;
  #writtenKeys = 0;
  #forbiddenKeys = 0;
  readonly #client: LocalClient;
  readonly #selection: Selection;

  constructor(
    private readonly viewer: Viewer,
    private readonly query: UndoQuery,
    signal: AbortSignal,
  ) {
    this.#client = localClient(viewer.options, signal);
    this.#selection = selectionOf(query);
  }

  /** @throws PageError */
  async run(): Promise<UndoView> {
    try {
      return await this.#run();
    } catch (error) {
      if (error instanceof TooLarge || isResponseTooLarge(error))
        return { kind: 'too-large', command: this.#command() };
      if (hasReason(error, 'REVISION_COMPACTED')) return this.#needsArchive();
      if (error instanceof ControllersMayRun) throw new PageError(409, `Not written: ${error.message}.`);
      if (!this.query.writes) throw asPageError(error, 'No preview');
      if (error instanceof PageError) throw error;
      const { message } = asPageError(error, `The undo has stopped (keys written: ${this.#writtenKeys})`);
      // A status below 500 means to the page that nothing was written.
      throw new PageError(503, message);
    }
  }

  async #run(): Promise<UndoView> {
    const { viewer, query } = this;
    const { key, isPrefix, to, previewed, deletesNew } = query;
    const asked = { key: fromBinaryString(key), isPrefix, revisions: undefined, limit: 0 };
    const { revision: present, isPartial } = await viewer.call(TrailServiceService.listStoredChanges, asked);
    if (isPartial)
      throw new PageError(403, 'An undo needs permission to read all of its keys. Choose a narrower prefix.');
    const { seen = present } = query;
    if (Math.max(to, seen) > present)
      throw new PageError(400, 'That revision is in the future of the cluster.');
    // Without the rules, the writer finds the units by the refusals of its transactions.
    const map = query.writes
      ? await viewer.call(ShardServiceService.query, {}).catch(() => undefined)
      : undefined;

    const reader = new UndoReader(this.#selection, this.#countingLister(), {});
    const planned = reader.stepsTo(reader.listAt(to), { present, seen, previewed, deletesNew });
    const guard = new ControllerGuard(this.#client, {}, realClock);
    const steps = guard.check(this.#checked(planned), query.writes ? 'write' : 'preview');
    if (query.writes) {
      const writer = new UndoWriter(this.#client, {}, unitNamer(map?.rules ?? []), this.#report);
      await writer.write(inCreationOrder(steps));
    } else await preview(steps, this.#client, {}, this.#report);
    return {
      kind: 'done',
      seen,
      present,
      counts: this.#counts,
      rows: this.#rows,
      folders: this.#writtenFolders.rows,
      obstacle: this.#obstacle,
      warnings: guard.warnings,
      command: this.#command(),
    };
  }

  get #obstacle(): string {
    const count = this.#forbiddenKeys;
    if (count === 0) return '';
    return `You do not have permission to write ${this.query.isPrefix ? `${count} of these keys` : 'this key'}.`;
  }

  #countingLister(): KeyLister {
    const client = this.#client;
    const count = (): number => (this.readKeys += 1);
    return {
      async *list(keys, options) {
        for await (const entry of client.list(keys, options)) {
          count();
          yield entry;
        }
      },
    };
  }

  /** A write reads all steps before its first transaction, so these refusals leave everything as it is. */
  async *#checked(steps: AsyncIterable<UndoStep>): AsyncGenerator<UndoStep> {
    const { key, isPrefix, isOneChange = false, writes } = this.query;
    let writeCount = 0;
    let bytes = 0;
    for await (const step of steps) {
      if (isPrefix ? !step.key.startsWith(key) : step.key !== key) continue;
      if (isOneChange && step.isOnlyChangedLater === true) continue;
      if (!isWrite(step.action)) {
        await this.#report(step.key, step.action);
        continue;
      }
      writeCount += 1;
      bytes += bytesOfStep(step);
      if (writeCount > limits.writes || bytes > limits.writtenBytes) throw new TooLarge();
      if (!this.viewer.rights.write.covers(oneKey(step.key))) this.#forbiddenKeys += 1;
      yield step;
    }
    if (writes && this.#forbiddenKeys > 0) throw new PageError(403, `Not written. ${this.#obstacle}`);
  }

  readonly #report: Report = (key, outcome) => {
    const count = 1 + (this.#counts[outcome] ?? 0);
    this.#counts[outcome] = count;
    this.doneKeys += 1;
    if (isWrite(outcome)) {
      this.#writtenKeys += 1;
      this.#writtenFolders.add(key);
    }
    if (count <= limits.rowsOfOutcome && this.#rowKeyBytes < limits.rowKeyBytes) {
      this.#rows.push({ key, outcome });
      this.#rowKeyBytes += key.length;
    }
    return Promise.resolve();
  };

  #needsArchive(): UndoView {
    return { kind: 'needs-archive', command: this.#command('BACKUP_DIR') };
  }

  /** With an archive, `--seen` is left out, because the cluster may no longer have that revision either. */
  #command(archive?: string): string | undefined {
    const { key, isPrefix, to, seen, deletesNew } = this.query;
    const argument = argumentOf(key);
    if (argument === undefined) return undefined;
    const isSeenKnown = seen !== undefined && archive === undefined;
    return this.viewer.command('undo', isPrefix ? argument : undefined, [
      ...(isPrefix ? [] : ['--exact', argument]),
      '--to',
      `${to}`,
      ...(isSeenKnown ? ['--seen', `${seen}`] : []),
      ...(archive === undefined ? [] : ['--archive', archive]),
      // Without `--seen`, it would delete every later key of the prefix.
      ...(deletesNew && (isSeenKnown || seen === undefined || !isPrefix) ? ['--delete-new'] : []),
      ...(isPrefix && key === '' ? ['--allow-empty-prefix'] : []),
      ...(isPrefix && !/(^|[/:])$/.test(key) ? ['--allow-partial-name'] : []),
    ]);
  }
}
