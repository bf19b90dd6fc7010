import { formatValue } from '../../check/report/explanation.js';
import type { SlotRange, Step } from '../../diagram/run.js';
import { decodeCommand } from '../../state/parts/command.js';
import type { Command, Operation } from '../../state/operation.js';
import { plainWriteOf } from '../monitors/apply-order.js';

/** A step without its time and lane. */
export type Note = Omit<Step, 'atMs' | 'lane'>;

/** A message in words. `cells` describe its sender. */
export interface MessageNote extends Pick<Step, 'topic' | 'why' | 'slots' | 'cells'> {
  readonly label: string;
  /** Default: `send`. */
  readonly mark?: 'vote';
  /** Follows "A sends LABEL to B: ". */
  readonly content?: string;
  /** The rule for the receiver; default `why`. */
  readonly onArrival?: string;
}

export const viewServiceHost = 'views';

export const nameOf = (host: string): string =>
  host === viewServiceHost ? 'the view service' : host.replaceAll('-', ' ');
export const capitalized = (text: string): string => text.charAt(0).toUpperCase() + text.slice(1);
export const subject = (host: string): string => capitalized(nameOf(host));
export const counted = (count: number, noun: string): string => `${count} ${noun}${count === 1 ? '' : 's'}`;

export const listed = (items: readonly string[]): string =>
  items.length < 2 ? items.join('') : `${items.slice(0, -1).join(', ')} and ${items.at(-1) ?? ''}`;

/** For instance `replicas 2 and 3`. */
export function namesOf(hosts: readonly string[]): string {
  const noun = ['replica', 'server'].find((prefix) => hosts.every((host) => host.startsWith(prefix)));
  if (hosts.length < 2 || noun === undefined) return listed(hosts.map(nameOf));
  return `${noun}s ${listed(hosts.map((host) => host.slice(noun.length + 1)))}`;
}

export const only = (slot: number): SlotRange[] => [[slot, slot]];
export const slotsText = ([first, last]: SlotRange): string =>
  first === last ? `slot ${first}` : `slots ${first} to ${last}`;

/** Lists up to three items. Of more, it lists two and counts the rest. */
export const someOf = (items: readonly string[]): string =>
  listed(items.length > 3 ? [...items.slice(0, 2), `${items.length - 2} more`] : items);

export const shortValue = (value: string): string => formatValue(value, 24);

export function operationText(operation: Operation): string {
  // Some seeds begin all keys with the same 400 characters.
  const key = operation.key.slice(operation.key.lastIndexOf(' ') + 1);
  return operation.kind === 'get' ? `get ${key}` : `${operation.kind} ${key} ${shortValue(operation.value)}`;
}

export function commandText(command: Command): string {
  if (command.kind === 'get') return operationText(command);
  const write = plainWriteOf(command);
  if (write !== undefined) return operationText(write);
  if (command.kind === 'change-members') {
    const ids = (members: readonly number[]) => members.join(', ') || 'none';
    return `change voters (ids added: ${ids(command.add)}; removed: ${ids(command.remove)})`;
  }
  return (command.kind === 'store-write' ? command.operation.kind : command.kind).replaceAll('-', ' ');
}

export const commandsText = (commands: readonly Uint8Array[]): string =>
  commands.length === 0 ? 'no-op' : someOf(commands.map((bytes) => commandText(decodeCommand(bytes))));
