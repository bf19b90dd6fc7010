import { FolderCounts } from '../../history/folders.js';
import { ExternalSort } from '../../nodejs/external-sort.js';
import { fromBinaryString } from '../../runtime/bytes.js';
import { differenceLines } from '../../runtime/difference.js';
import { counted } from '../format.js';
import { indented, joinLines } from '../layout.js';
import { keyFields, keyText } from '../shards/calls.js';
import { printResult, waitForReader, type Terminal } from '../terminal.js';
import { isWrite, type UndoStep } from '../../backup/undo/plan.js';
import type { Outcome, Report } from '../../backup/undo/write.js';

const labels: Record<Outcome, readonly [line: string, summary: string]> = {
  restore: ['restore', 'restored'],
  revert: ['revert', 'reverted'],
  delete: ['delete', 'deleted'],
  changed: ['skip (changed since the preview)', 'skipped because of a later change'],
  lock: ['skip (lock or election)', 'skipped as part of a lock or an election'],
  'lease-ended': ['skip (its lease has ended)', 'skipped because of an ended lease'],
  'too-large': ['skip (too large for a transaction)', 'skipped because of the request limit'],
  new: ['keep (created since)', 'created since and kept'],
};

interface UndoResult {
  readonly to: number;
  readonly seen: number;
  readonly isWritten: boolean;
  readonly command: string | undefined;
}

/** Prints what an undo does. */
export class UndoReport {
  writeCount = 0;
  readonly #counts = new Map<string, number>();
  readonly #writtenFolders = new FolderCounts();
  readonly #warnings: string[] = [];
  /** JSON is printed at the end, because an error takes its place. */
  readonly #keys = new ExternalSort<{ key: string; action: Outcome; diff: string | undefined }>({
    bytesOf: ({ key, diff = '' }) => key.length + diff.length,
  });
  /** Those of the few keys that a preview has read and not yet reported. */
  readonly #differences = new Map<string, readonly string[]>();

  constructor(
    private readonly terminal: Terminal,
    private readonly isJson: boolean,
  ) {}

  readonly add: Report = async (key, action) => {
    this.#counts.set(action, 1 + (this.#counts.get(action) ?? 0));
    if (isWrite(action)) {
      this.writeCount += 1;
      this.#writtenFolders.add(key);
    }
    const difference = isWrite(action) ? this.#differences.get(key) : undefined;
    this.#differences.delete(key);
    if (this.isJson) await this.#keys.add({ key, action, diff: difference && joinLines(difference) });
    else
      this.#print(
        joinLines([`${labels[action][0]} ${keyText(fromBinaryString(key))}`, ...indented(difference ?? [])]),
      );
    await waitForReader(this.terminal);
  };

  /** Passes the steps on. The report of each write then shows how it changes the value. */
  async *withDifferences(steps: AsyncIterable<UndoStep>): AsyncGenerator<UndoStep> {
    for await (const step of steps) {
      const { key, action, presentValue = '', target } = step;
      if (isWrite(action))
        this.#differences.set(
          key,
          differenceLines(fromBinaryString(presentValue), fromBinaryString(target?.value ?? '')),
        );
      yield step;
    }
  }

  get isEmpty(): boolean {
    return this.#counts.size === 0;
  }

  has(outcome: Outcome): boolean {
    return this.#counts.has(outcome);
  }

  /** Warnings follow the keys, which would push them off the screen. */
  warn(warning: string): void {
    this.#warnings.push(warning);
  }

  async finish(result: UndoResult): Promise<void> {
    for (const warning of this.#warnings) this.terminal.note(`warning: ${warning}`);
    if (this.isJson) return this.#printJson(result);
    const { to, isWritten, command } = result;
    const parts = Object.entries(labels).flatMap(([outcome, [, label]]) => {
      const count = this.#counts.get(outcome);
      return count === undefined ? [] : `${counted(count, 'key')} ${label}`;
    });
    if (!isWritten) this.#printFolders();
    if (parts.length === 0) this.#print(`the keys are as at revision ${to}\n`);
    else this.#print(`${isWritten ? '' : 'would leave '}${parts.join(', ')}\n`);
    if (command !== undefined) this.#print(`nothing was written; to write it, run:\n  ${command}\n`);
  }

  close(): Promise<void> {
    return this.#keys.close();
  }

  /** One key of another folder is easy to miss in a long list. */
  #printFolders(): void {
    const { rows } = this.#writtenFolders;
    if (rows.length < 2) return;
    const lines = rows.map(({ folder, keyCount, hasSubfolders }) => {
      const place = folder === '' ? 'the top folder' : keyText(fromBinaryString(folder));
      return `${counted(keyCount, 'key')} in ${place}${hasSubfolders ? ' and its subfolders' : ''}`;
    });
    this.#print(joinLines(['would write in these folders:', ...indented(lines)]));
  }

  async #printJson(result: UndoResult): Promise<void> {
    const end = ']}';
    this.#print(JSON.stringify({ ...result, warnings: this.#warnings, keys: [] }).slice(0, -end.length));
    let separator = '';
    for await (const { key, action, diff } of this.#keys.sorted()) {
      this.#print(separator + JSON.stringify({ ...keyFields(fromBinaryString(key)), action, diff }));
      separator = ',';
      await waitForReader(this.terminal);
    }
    this.#print(`${end}\n`);
  }

  #print(text: string): void {
    printResult(this.terminal, {}, {}, text);
  }
}
