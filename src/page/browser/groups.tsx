import type { JSX } from 'preact';
import type { GroupAction, GroupView, ShardsView, ShardView } from '../protocol.js';
import { counted, number, size } from './format.js';

export type ActOnGroup = (action: GroupAction) => void;

interface GroupsProps {
  readonly view: ShardsView;
  /** Undefined unless `synod dev` runs the groups. */
  readonly act: ActOnGroup | undefined;
  /** The shard that a drop moves. */
  readonly selected: ShardView | undefined;
}

const cardLimit = 24;

/** The golden angle keeps the hues of neighbouring numbers apart. */
export const colourOf = (group: number): Record<string, string> => ({
  '--hue': `${(230 + 222.5 * (group - 1)) % 360}`,
});

export function loadText(shards: readonly ShardView[]): string {
  if (shards.length > 0 && shards.every(({ load }) => load === undefined)) return 'load unknown';
  const sum = (name: 'keys' | 'bytes' | 'requestsPerSecond'): number =>
    shards.reduce((total, { load }) => total + (load?.[name] ?? 0), 0);
  return `${counted(sum('keys'), 'key')}, ${size(sum('bytes'))}, ${number(sum('requestsPerSecond'))} requests/s`;
}

const pageOf = ({ address, number: group }: GroupView, { own }: ShardsView): string =>
  group === own || address === '' ? '#replicas' : `${location.protocol}//${address}/`;

function Card({ group, view, act, selected }: GroupsProps & { readonly group: GroupView }): JSX.Element {
  const { number: id, state } = group;
  const shards = view.shards.filter((shard) => shard.group === id);
  const button = (kind: 'drain' | 'refill' | 'kill' | 'start', label: string): JSX.Element => (
    <button aria-label={`${label} group ${id}`} onClick={() => act?.({ kind, group: id })}>
      {label}
    </button>
  );
  const drop = (event: DragEvent): void => {
    event.preventDefault();
    if (event.type === 'drop' && selected) act?.({ kind: 'move', group: id, start: selected.start });
  };
  return (
    <li class={state} style={colourOf(id)} onDragOver={drop} onDrop={drop}>
      <h3>
        <a href={pageOf(group, view)}>Group {id}</a>
        <small>
          {state === 'down' ? 'not responding' : state}
          {id === view.own && ', shown below'}
        </small>
      </h3>
      <p>{counted(shards.length, 'shard')}</p>
      <p class="aside">{loadText(shards)}</p>
      {act && (
        <div>
          {state === 'active' ? button('drain', 'Drain') : state !== 'down' && button('refill', 'Refill')}
          {id !== view.own && (state === 'down' ? button('start', 'Start') : button('kill', 'Kill'))}
        </div>
      )}
    </li>
  );
}

export function Groups(props: GroupsProps): JSX.Element {
  const { view } = props;
  if (view.groups.length <= cardLimit)
    return (
      <ul class="group-cards">
        {view.groups.map((group) => (
          <Card key={group.number} {...props} group={group} />
        ))}
      </ul>
    );
  return (
    <ul class="group-squares">
      {view.groups.map((group) => (
        <li key={group.number} class={group.state} style={colourOf(group.number)}>
          <a href={pageOf(group, view)} title={`Group ${group.number}: ${group.state}`}>
            {group.number}
          </a>
        </li>
      ))}
    </ul>
  );
}
