import { useState } from 'preact/hooks';
import type { Binary, KeyChange, KeyRow } from '../protocol.js';
import { counted, number, toBinary, toText } from './format.js';
import type { LoadedStore, Selection } from './use-store.js';
import { Value, type Draft } from './value.js';

interface Selecting {
  readonly selection: Selection;
  readonly select: (selection: Selection) => void;
}

function moveFocus(event: KeyboardEvent): void {
  if (event.key !== 'ArrowDown' && event.key !== 'ArrowUp') return;
  event.preventDefault();
  const item = document.activeElement?.closest('li');
  (event.key === 'ArrowDown' ? item?.nextElementSibling : item?.previousElementSibling)
    ?.querySelector('button')
    ?.focus();
}

function Row({ row, selection, select }: Selecting & { row: KeyRow }) {
  const { key, depth } = row;
  const name = <span>{toText(key.split('/').slice(depth).join('/') || key)}</span>;
  if (row.kind === 'key') {
    return (
      <button
        class="row"
        style={`--depth:${depth}`}
        aria-current={selection.key === key}
        onClick={() => select({ ...selection, key, revision: undefined })}
      >
        {name} <small>{toText(row.preview)}</small>
      </button>
    );
  }
  const others = selection.openFolders.filter((folder) => folder !== key);
  const isOpen = others.length < selection.openFolders.length;
  return (
    <button
      class="row folder"
      style={`--depth:${depth}`}
      aria-expanded={isOpen}
      onClick={() => select({ ...selection, openFolders: isOpen ? others : [...others, key] })}
    >
      {name}{' '}
      <small>
        {number(row.count)}
        {row.hasMore && '+'}
      </small>
    </button>
  );
}

function KeyList({ store, selection, select }: Selecting & { store: LoadedStore }) {
  const { prefix } = store.selection;
  const absence =
    store.keyCount === 0
      ? `No keys ${store.group === undefined ? 'yet' : 'in this group'}. Click “New key” to create one.`
      : prefix === ''
        ? 'There are no keys that you have permission to read.'
        : `No keys have the prefix “${toText(prefix)}”.`;
  return (
    <div class="browser">
      <div class="find">
        <input
          id="prefix"
          aria-label="Filter by prefix"
          placeholder="Filter by prefix…"
          spellcheck={false}
          autocapitalize="off"
          autocomplete="off"
          onInput={(event) => select({ ...selection, prefix: toBinary(event.currentTarget.value) })}
        />
      </div>
      <ul onKeyDown={moveFocus}>
        {store.rows.map((row) => (
          <li key={row.kind + row.key}>
            <Row row={row} selection={selection} select={select} />
          </li>
        ))}
        {store.rows.length === 0 && <li class="empty">{absence}</li>}
      </ul>
      {store.hasMoreRows && <p class="empty">Not all keys are shown. Enter a prefix to narrow the list.</p>}
    </div>
  );
}

const describe = (change: KeyChange): string =>
  change.kind === 'put'
    ? toText(change.preview) || 'empty'
    : change.kind === 'many'
      ? counted(change.count, 'change')
      : 'deleted';

function Changes({ store: { changes, selection } }: { store: LoadedStore }) {
  return (
    <div class="changes">
      <h3>Changes{selection.prefix !== '' && ' to these keys'}</h3>
      {changes.length === 0 && <p class="empty">No changes yet. They appear here as they are applied.</p>}
      <ol>
        {changes.map((change) => (
          <li key={`${change.revision} ${change.key}`}>
            <span class="key" title={toText(change.key)}>
              {toText(change.key)}
            </span>{' '}
            <span class="new">{describe(change)}</span> <small>revision {number(change.revision)}</small>
          </li>
        ))}
      </ol>
    </div>
  );
}

export function Keys({
  store,
  error,
  selection,
  select,
}: Selecting & { store: LoadedStore | undefined; error: string }) {
  // A draft is kept while other keys are viewed. That of a new key is stored under `undefined`.
  const [drafts, setDrafts] = useState(new Map<Binary | undefined, Draft | undefined>());
  const setDraft = (key: Binary | undefined, draft: Draft | undefined) =>
    setDrafts((before) => new Map(before).set(key, draft));
  const add = () => {
    select({ ...selection, key: undefined });
    setDraft(undefined, drafts.get(undefined) ?? { name: toText(selection.prefix), text: '', ifRevision: 0 });
  };
  return (
    <section id="keys" aria-labelledby="keys-title">
      <header>
        <h2 id="keys-title">Keys</h2>
        {store && (
          <p class="aside">
            {store.keyCount === undefined ? 'Your keys' : counted(store.keyCount, 'key')} at revision{' '}
            {number(store.revision)}, on replica {store.replica}
            {store.group !== undefined && `; only those of group ${store.group} are shown`}
          </p>
        )}
        <p>{error || store?.writeObstacle}</p>
        {store && (
          <div class="tools">
            <button disabled={store.writeObstacle !== ''} onClick={add}>
              New key
            </button>
          </div>
        )}
      </header>
      {store && (
        <div class="store">
          <KeyList store={store} selection={selection} select={select} />
          <Value
            store={store}
            chosen={selection.key}
            choose={(key, revision) => select({ ...selection, key, revision })}
            draft={drafts.get(selection.key)}
            setDraft={(draft) => setDraft(selection.key, draft)}
          />
          <Changes store={store} />
        </div>
      )}
    </section>
  );
}
