import type { JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import type { Binary, UndoOutcome, UndoQuery, UndoResult, UndoRow, UndoView } from '../store-protocol.js';
import type { Address, Go } from './address.js';
import { Kind, Origin, revisionsText, Subject } from './changes.js';
import { Command } from './command.js';
import { onSingleClick } from './confirm.js';
import { Comparison } from './difference.js';
import { counted, number, toText } from './format.js';
import type { TrackUndo } from './unfinished-undo.js';
import { isLasting, problemOf, useLoaded } from './use-loaded.js';
import { call } from './wire.js';

/** What a preview says, and what the result says. */
const outcomes: Record<UndoOutcome, readonly [planned: string, done: string]> = {
  restore: ['to restore', 'restored'],
  revert: ['to revert', 'reverted'],
  delete: ['to delete', 'deleted'],
  changed: ['changed again later, to be left alone', 'changed later, and left alone'],
  new: ['created since, to be kept', 'created since, and kept'],
  lock: ['of a lock or an election, to be skipped', 'skipped as part of a lock or an election'],
  'lease-ended': ['with an ended lease, to be skipped', 'skipped because of an ended lease'],
  'too-large': ['too large for a request', 'skipped because of the request limit'],
};
const writes: readonly UndoOutcome[] = ['restore', 'revert', 'delete'];
const skips: readonly UndoOutcome[] = ['changed', 'lock', 'lease-ended', 'too-large'];
const order: readonly UndoOutcome[] = [...writes, ...skips, 'new'];

const countOf = ({ counts }: UndoResult, wanted: readonly UndoOutcome[]): number =>
  wanted.reduce((sum, outcome) => sum + (counts[outcome] ?? 0), 0);

type Shown = UndoView | { readonly kind: 'failed'; readonly problem: string; readonly isInDoubt: boolean };

/** Makes calls until the undo has ended. @param show returns false if the undo is no longer wanted */
async function follow(query: UndoQuery, show: (shown: Shown) => boolean): Promise<Shown> {
  let view: UndoView | undefined;
  try {
    view = await call('undo', query);
    while (show(view) && view.kind === 'running') view = await call('undo', { job: view.job });
    return view;
  } catch (failure) {
    const isInDoubt = query.writes && (view !== undefined || !isLasting(failure));
    const doubt = isInDoubt ? ' The undo may be incomplete. Preview it again to see what is left.' : '';
    const failed = { kind: 'failed', problem: problemOf(failure) + doubt, isInDoubt } as const;
    show(failed);
    return failed;
  }
}

function Written({ result }: { result: UndoResult }): JSX.Element {
  const count = countOf(result, writes);
  const skipped = countOf(result, skips);
  if (count === 0) return <p class="callout">Nothing was written.</p>;
  if (skipped === 0) return <p class="callout done">Undone: {counted(count, 'key')} written.</p>;
  return (
    <p class="callout warn">
      Partly undone: {counted(count, 'key')} written, {number(skipped)} skipped.
    </p>
  );
}

interface StepProps {
  readonly row: UndoRow;
  readonly to: number;
  readonly result: UndoResult;
  readonly isWritten: boolean;
}

function Step({ row: { key, outcome }, to, result, isWritten }: StepProps): JSX.Element {
  const [isOpen, setOpen] = useState(!isWritten && result.rows.length <= 2 && writes.includes(outcome));
  const target = `revision ${number(to)}`;
  return (
    <details open={isOpen} onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>
        <code>{toText(key)}</code>
      </summary>
      {isOpen && (
        <Comparison
          name={key}
          from={result.present}
          to={to}
          beforeName={isWritten ? 'before the undo' : 'now'}
          afterName={writes.includes(outcome) ? 'after the undo' : target}
        />
      )}
    </details>
  );
}

function Steps(props: Omit<StepProps, 'row'>): JSX.Element {
  const { result, isWritten } = props;
  const groupOf = (outcome: UndoOutcome): JSX.Element | undefined => {
    const count = result.counts[outcome];
    if (count === undefined) return undefined;
    const rows = result.rows.filter((row) => row.outcome === outcome);
    return (
      <div class="steps" key={outcome}>
        <h4>
          {counted(count, 'key')} {outcomes[outcome][Number(isWritten)]}
        </h4>
        <div class={rows.length > 6 ? 'scrolls' : ''}>
          {rows.map((row) => (
            <Step key={row.key} row={row} {...props} />
          ))}
          {count > rows.length && <p class="answer">and {number(count - rows.length)} more</p>}
        </div>
      </div>
    );
  };
  return <>{order.map(groupOf)}</>;
}

/** The list of keys is cut off, and one key of another folder is easy to miss in it. */
function Folders({ result }: { result: UndoResult }): JSX.Element | null {
  const { folders, rows } = result;
  const listedCount = rows.filter(({ outcome }) => writes.includes(outcome)).length;
  if (folders.length < 2 && listedCount === countOf(result, writes)) return null;
  return (
    <div class="folders">
      <h4>The undo writes</h4>
      <ul>
        {folders.map(({ folder, keyCount, hasSubfolders }) => (
          <li key={folder}>
            <b>{counted(keyCount, 'key')}</b> in{' '}
            {folder !== '' ? <code>{toText(folder)}</code> : 'the top folder'}
            {hasSubfolders && ' and its subfolders'}
          </li>
        ))}
      </ul>
    </div>
  );
}

function InTerminal({ command }: { command: string | undefined }): JSX.Element {
  if (command === undefined)
    return <p class="answer">The key is not text. Run synod undo with a prefix of it.</p>;
  return <Command text={command} />;
}

function Unfinished({
  shown,
  isWriting,
}: {
  shown: Exclude<Shown, UndoResult> | undefined;
  isWriting: boolean;
}): JSX.Element {
  if (shown === undefined || shown.kind === 'running') {
    const compared = shown === undefined ? '' : ` ${counted(shown.readKeys, 'value')} read`;
    return (
      <p class="notice searching">
        <progress aria-label="Undo" />
        {isWriting ? `Writing… ${counted(shown?.doneKeys ?? 0, 'key')} done` : `Comparing…${compared}`}
      </p>
    );
  }
  if (shown.kind === 'failed') return <p class="notice error">{shown.problem}</p>;
  return (
    <div class="callout">
      <p>
        {shown.kind === 'needs-archive'
          ? 'The cluster no longer has the values before this change, so the undo needs the archive. Run this with your backup directory. It also undoes all later changes of these keys, and shows a preview first:'
          : 'This undo is too large for the page. Run this command; it shows a preview first:'}
      </p>
      <InTerminal command={shown.command} />
    </div>
  );
}

interface PlanProps {
  readonly query: UndoQuery;
  readonly writeObstacle: string;
  readonly trackUndo: TrackUndo;
  readonly close: () => void;
}

/** Writes exactly what its preview has shown: a key that changes meanwhile is left alone. */
function Plan({ query, writeObstacle, trackUndo, close }: PlanProps): JSX.Element {
  const [shown, setShown] = useState<Shown | undefined>(undefined);
  const [isWriting, setWriting] = useState(false);
  const [attempt, setAttempt] = useState(0);
  const status = useRef<HTMLDivElement>(null);
  useEffect(() => {
    let isCurrent = true;
    setWriting(false);
    setShown(undefined);
    void follow(query, (next) => {
      if (isCurrent) setShown(next);
      return isCurrent;
    });
    return () => {
      isCurrent = false;
    };
  }, [attempt]);
  const write = ({ seen, present }: UndoResult): void => {
    setWriting(true);
    setShown(undefined);
    // The focused button is about to disappear.
    status.current?.focus();
    void trackUndo(async () => {
      const end = await follow({ ...query, seen, previewed: present, writes: true }, (next) => {
        setShown(next);
        return true;
      });
      const isOnScreen = status.current !== null;
      if (end.kind === 'failed' && end.isInDoubt) return false;
      return isOnScreen || (end.kind === 'done' && countOf(end, skips) === 0);
    });
  };
  const result = shown?.kind === 'done' ? shown : undefined;
  const count = result ? countOf(result, writes) : 0;
  const obstacle = writeObstacle || (result?.obstacle ?? '');
  const isStuck = result?.counts.changed !== undefined && query.seen !== undefined;
  return (
    <>
      <div role="status" ref={status} tabIndex={-1}>
        {shown?.kind !== 'done' && <Unfinished shown={shown} isWriting={isWriting} />}
        {result && isWriting && <Written result={result} />}
        {result && !isWriting && count === 0 && (
          <p class="callout">
            {isStuck
              ? 'There is nothing to undo in this change alone. To go back all the same, include the later changes.'
              : result.rows.length > 0
                ? 'There is nothing that an undo can write.'
                : `There is nothing to undo. The keys are as at revision ${number(query.to)}.`}
          </p>
        )}
      </div>
      {result &&
        !isWriting &&
        count > 0 &&
        result.warnings.map((warning) => <p class="callout warn">Warning: {warning}.</p>)}
      {result && !isWriting && <Folders result={result} />}
      {result && <Steps key={isWriting} result={result} to={query.to} isWritten={isWriting} />}
      <div class="buttons">
        {result && !isWriting && count > 0 && (
          <button class="main" disabled={obstacle !== ''} onClick={onSingleClick(() => write(result))}>
            Undo: write {counted(count, 'key')}
          </button>
        )}
        {shown?.kind === 'failed' && <button onClick={() => setAttempt(attempt + 1)}>Preview again</button>}
        <button onClick={onSingleClick(close)}>{isWriting || count === 0 ? 'Close' : 'Cancel'}</button>
        {!isWriting && count > 0 && <span class="answer">{obstacle || 'Nothing is written yet.'}</span>}
      </div>
      {result?.command !== undefined && !isWriting && count > 0 && (
        <p class="in-terminal">
          In a terminal: <Command text={result.command} />
        </p>
      )}
    </>
  );
}

interface UndoProps extends Pick<PlanProps, 'writeObstacle' | 'trackUndo'> {
  readonly address: Address;
  readonly name: Binary;
  readonly revision: number;
  readonly go: Go;
}

export function UndoPanel({ address, name: key, revision, go, ...planProps }: UndoProps): JSX.Element {
  const { prefix, through, undo } = address;
  const isPrefix = through !== undefined;
  const lastRevision = through ?? revision;
  const [deletesNew, setDeletesNew] = useState(false);
  const found = useLoaded('history', { key, isPrefix, after: revision - 1, before: lastRevision + 1 });
  const changes = found.view?.changes ?? [];
  const canWiden = prefix !== '' && key.startsWith(prefix) && (prefix !== key || !isPrefix);
  const later = canWiden && undo === 'prefix' ? { key: prefix, isPrefix: true } : { key, isPrefix };
  const common = { to: revision - 1, writes: false };
  const query: UndoQuery =
    undo !== 'change'
      ? { ...common, ...later, deletesNew: deletesNew || !later.isPrefix }
      : { ...common, key, isPrefix, seen: lastRevision, deletesNew: true, isOneChange: true };
  const choice = (scope: Address['undo'], label: JSX.Element | string): JSX.Element => (
    <label>
      <input
        type="radio"
        name="scope"
        checked={undo === scope}
        onChange={() => go({ ...address, undo: scope }, 'replace')}
      />
      <span>{label}</span>
    </label>
  );
  const sincePrefix = (start: Binary): JSX.Element =>
    start === '' ? (
      <>Also all later changes of all keys</>
    ) : (
      <>
        Also all later changes in <code>{toText(start)}…</code>
      </>
    );
  return (
    <>
      <div class="title">
        <h3>Undo {revisionsText({ revision, lastRevision })}</h3>
        {changes.slice(0, 3).map((change) => (
          <p class="change">
            <Kind change={change} /> <Subject change={change} /> <Origin change={change} />
          </p>
        ))}
      </div>
      <fieldset class="scope">
        <legend class="hidden">What to undo</legend>
        {choice('change', 'Only this change')}
        {choice('since', isPrefix ? sincePrefix(key) : 'Also the later changes of this key')}
        {canWiden && choice('prefix', sincePrefix(prefix))}
        {undo !== 'change' && later.isPrefix && (
          <label class="nested">
            <input type="checkbox" checked={deletesNew} onChange={() => setDeletesNew(!deletesNew)} />
            <span>Delete the keys that were created since</span>
          </label>
        )}
      </fieldset>
      <Plan
        key={JSON.stringify(query)}
        query={query}
        close={() => go(isPrefix ? { prefix } : { prefix, key })}
        {...planProps}
      />
    </>
  );
}
