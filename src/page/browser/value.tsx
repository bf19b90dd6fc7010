import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { Binary, ChangeView, KeyDetail, KeyWrite } from '../protocol.js';
import { counted, isText, number, toBinary, toText } from './format.js';
import type { LoadedStore } from './use-store.js';
import { call, Refusal } from './wire.js';

export interface Draft {
  /** Only for a new key. */
  readonly name?: string;
  readonly text: string;
  /** The revision at which editing began. */
  readonly ifRevision: number;
}

interface ValueProps {
  readonly store: LoadedStore;
  readonly chosen: Binary | undefined;
  readonly choose: (key: Binary, revision?: number) => void;
  readonly draft: Draft | undefined;
  readonly setDraft: (draft: Draft | undefined) => void;
}

interface Writing extends Pick<ValueProps, 'setDraft'> {
  readonly canWrite: boolean;
  readonly write: (request: KeyWrite) => void;
}

function Editor({
  chosen,
  draft,
  newestRevision,
  setDraft,
  canWrite,
  write,
}: Writing & { chosen: Binary | undefined; draft: Draft; newestRevision: number }) {
  const form = useRef<HTMLFormElement>(null);
  useLayoutEffect(() => form.current?.querySelector<HTMLElement>('input, textarea')?.focus(), []);
  const save = (ifRevision: number) =>
    write({ key: chosen ?? toBinary(draft.name ?? ''), value: toBinary(draft.text), ifRevision });
  const submit = (event: Event) => {
    event.preventDefault();
    if (canWrite) save(draft.ifRevision);
  };
  const onKeyDown = ({ key, ctrlKey, metaKey }: KeyboardEvent) => {
    if (key === 'Escape') setDraft(undefined);
    if (key === 'Enter' && (ctrlKey || metaKey)) form.current?.requestSubmit();
  };
  return (
    <form ref={form} onSubmit={submit} onKeyDown={onKeyDown}>
      {chosen === undefined && (
        <label class="field">
          Full key name
          <input
            required
            value={draft.name}
            spellcheck={false}
            autocapitalize="off"
            onInput={(event) => setDraft({ ...draft, name: event.currentTarget.value })}
          />
        </label>
      )}
      <textarea
        aria-label="Value"
        placeholder="Value"
        spellcheck={false}
        value={draft.text}
        onInput={(event) => setDraft({ ...draft, text: event.currentTarget.value })}
      />
      <div class="buttons">
        <button class="main" disabled={!canWrite}>
          Save
        </button>
        <button type="button" onClick={() => setDraft(undefined)}>
          Cancel
        </button>
        {newestRevision !== draft.ifRevision && (
          <button type="button" class="danger" disabled={!canWrite} onClick={() => save(newestRevision)}>
            {newestRevision === 0 ? 'Recreate the key' : `Overwrite revision ${number(newestRevision)}`}
          </button>
        )}
      </div>
    </form>
  );
}

function Viewer({ detail, setDraft, canWrite, write }: Writing & { detail: KeyDetail }) {
  const { key, value, valueBytes, revision, newestRevision, isWritable } = detail;
  const [revisionToDelete, askToDelete] = useState<number | undefined>(undefined);
  const obstacle =
    value.length < valueBytes
      ? `Only the first ${number(value.length)} of ${number(valueBytes)} bytes are shown.`
      : isText(value)
        ? ''
        : 'The value is not plain text, so it cannot be edited here.';
  const isLocked = !canWrite || !isWritable;
  const remove = () => {
    write({ key, value: null, ifRevision: revisionToDelete });
    askToDelete(undefined);
  };
  return (
    <>
      <pre tabIndex={0} role="group" aria-label="Value">
        {toText(value) || <i>empty</i>}
      </pre>
      {revisionToDelete === undefined ? (
        <div class="buttons">
          <button
            disabled={isLocked || obstacle !== ''}
            onClick={() => setDraft({ text: toText(value), ifRevision: newestRevision })}
          >
            {revision === newestRevision ? 'Edit' : 'Edit this version'}
          </button>
          <button disabled={isLocked} onClick={() => askToDelete(newestRevision)}>
            Delete
          </button>
          <span class="answer">
            {isWritable ? obstacle : `You do not have permission to write this key. ${obstacle}`}
          </span>
        </div>
      ) : (
        <div class="buttons">
          <button class="danger" disabled={isLocked} onClick={remove}>
            Delete on all replicas
          </button>
          <button onClick={() => askToDelete(undefined)}>Cancel</button>
        </div>
      )}
    </>
  );
}

function History({ detail, choose }: Pick<ValueProps, 'choose'> & { detail: KeyDetail }) {
  return (
    <div class="history">
      <h4>History</h4>
      <ol>
        {detail.history.map(({ revision, preview }, index) => (
          <li key={revision}>
            <button
              class="row"
              aria-current={revision === detail.revision}
              onClick={() => choose(detail.key, index === 0 ? undefined : revision)}
            >
              <span>revision {number(revision)}</span> <small>{toText(preview)}</small>
            </button>
          </li>
        ))}
      </ol>
    </div>
  );
}

function describe({ revision, newestRevision, version, createRevision, lease }: KeyDetail): string {
  if (revision !== newestRevision) return `Value at revision ${number(revision)}`;
  const changes =
    version === 1
      ? 'never modified'
      : `modified ${counted(version - 1, 'time')} since revision ${number(createRevision)}`;
  return `Revision ${number(revision)}, ${changes}${lease === undefined ? '' : `, attached to lease ${lease}`}`;
}

/** Shows nothing without a record in the audit trail. */
function LastChange({ detail: { key, revision } }: { detail: KeyDetail }) {
  const [change, setChange] = useState<(ChangeView & { revision: number }) | undefined>(undefined);
  useEffect(() => {
    let isCurrent = true;
    void call('change', { key, revision })
      .catch((): ChangeView => ({}))
      .then((view) => isCurrent && setChange({ ...view, revision }));
    return () => {
      isCurrent = false;
    };
  }, [key, revision]);
  if (change?.timeMs === undefined) return null;
  // A key that changes all the time keeps the line of its previous revision until the next one arrives.
  const which = change.revision === revision ? 'Changed' : `Revision ${number(change.revision)} was written`;
  return (
    <p class="changed">
      {which} {new Date(change.timeMs).toLocaleString()}
      {change.by === undefined ? '' : ` by ${change.by}`}
    </p>
  );
}

export function Value({ store, chosen, choose, draft, setDraft }: ValueProps) {
  const panel = useRef<HTMLDivElement>(null);
  const [answer, setAnswer] = useState<{ key: Binary | undefined; text: string; isError?: true } | undefined>(
    undefined,
  );
  const [isWriting, setWriting] = useState(false);
  const isLoaded = store.selection.key === chosen;
  const detail = isLoaded ? store.detail : undefined;
  const changeDraft = (next: Draft | undefined) => {
    setDraft(next);
    setAnswer(undefined);
    // The focused element is about to disappear.
    if (next === undefined) panel.current?.focus();
  };
  const write = async (request: KeyWrite) => {
    setWriting(true);
    try {
      const { revision } = await call('write', request);
      changeDraft(undefined);
      setAnswer({
        key: request.key,
        text: `${request.value === null ? 'Deleted' : 'Saved'} at revision ${number(revision)}.`,
      });
      choose(request.key);
    } catch (error) {
      const text =
        error instanceof Refusal
          ? error.message
          : 'No response was received. The write may or may not take effect.';
      setAnswer({ key: chosen, text, isError: true });
    }
    setWriting(false);
  };
  const writing: Writing = {
    canWrite: store.writeObstacle === '' && !isWriting,
    write: (request) => void write(request),
    setDraft: changeDraft,
  };
  return (
    <div class="value" ref={panel} tabIndex={-1}>
      {chosen === undefined ? (
        !draft && store.rows.length > 0 && <p class="empty">Select a key to see its value and history.</p>
      ) : (
        <div class="title">
          <h3>
            <code>{toText(chosen)}</code>
          </h3>
          <p>{detail ? describe(detail) : isLoaded ? 'This key does not exist.' : 'Loading…'}</p>
          {detail && <LastChange key={chosen} detail={detail} />}
        </div>
      )}
      {draft ? (
        <Editor
          key={chosen}
          {...writing}
          chosen={chosen}
          draft={draft}
          newestRevision={isLoaded ? (detail?.newestRevision ?? 0) : draft.ifRevision}
        />
      ) : (
        detail && <Viewer key={chosen} {...writing} detail={detail} />
      )}
      <p class={answer?.isError ? 'result error' : 'result answer'} role="status">
        {answer?.key === chosen && answer?.text}
      </p>
      {detail && <History detail={detail} choose={choose} />}
    </div>
  );
}
