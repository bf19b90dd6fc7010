/** Names what a command has done. Only the fields that stand here reach the trail, so it gets no value, password or token. */

import { latestEpoch } from '../replicated-log/membership.js';
import { permissionTypes } from '../state/auth/auth.js';
import type { AuthChange } from '../state/auth/changes.js';
import type { Transaction } from '../state/mvcc/transaction.js';
import type { LeaseId } from '../state/mvcc/version.js';
import type { Result } from '../state/operation.js';
import type { State } from '../state/state.js';
import type { Entry, Write } from '../state/writes/entry.js';
import { fieldsText, nameFields, type Fields } from './lines.js';

/** The parts of the state that show whether a command without keys has had an effect. */
export interface Settings extends Pick<State, 'administration' | 'membership' | 'limits' | 'version'> {
  readonly leaseCount: number;
}

export const settingsOf = ({
  administration,
  membership,
  limits,
  version,
  store,
}: Readonly<State>): Settings => ({
  administration,
  membership,
  limits,
  version,
  leaseCount: store.versions.leases.size,
});

/** As etcdctl prints ids. */
const hexadecimal = (id: LeaseId): string => BigInt.asUintN(64, BigInt(id)).toString(16);

function transactionName({ compares, success }: Transaction): string {
  const only = compares.length === 0 && success.length === 1 ? success[0]?.kind : undefined;
  return only === 'put' || only === 'delete' ? only : 'transaction';
}

function authFields({ action, user, role, permission }: AuthChange): Fields {
  const access = Object.entries(permissionTypes).find(([, type]) => type === permission?.type)?.[0];
  return {
    operation: action === 'enable' || action === 'disable' ? `${action}-auth` : action,
    ...nameFields('name', user === '' ? undefined : user),
    ...nameFields('role', role === '' ? undefined : role),
    access: action === 'grant-permission' ? access : undefined,
    ...nameFields('rangeStart', permission?.key),
    ...nameFields('rangeEnd', permission?.end),
  };
}

function writeFields({ operation }: Write): Fields {
  switch (operation.kind) {
    case 'text':
      return { operation: operation.action };
    case 'transaction':
      return { operation: transactionName(operation.transaction) };
    case 'compact':
      return { operation: 'compact', compactRevision: operation.revision };
    case 'grant-lease':
      return { operation: 'grant-lease', lease: hexadecimal(operation.id), ttlSeconds: operation.ttlSeconds };
    case 'revoke-lease':
      return { operation: 'revoke-lease', lease: hexadecimal(operation.id) };
    case 'change-auth':
      return authFields(operation.change);
    case 'change-quota': {
      const { prefix, isRemoval, limitBytes, limitKeys, rateBytesPerSecond, headroomBytes } =
        operation.change;
      return {
        operation: isRemoval ? 'remove-quota' : 'set-quota',
        ...nameFields('prefix', prefix),
        limitBytes,
        limitKeys,
        rateBytesPerSecond,
        headroomBytes,
      };
    }
  }
}

function fieldsOf(entry: Entry, { membership, limits, version }: Settings): Fields {
  if (entry.kind === 'write') return writeFields(entry);
  const { command } = entry;
  const operation = command.kind;
  switch (command.kind) {
    case 'expire-lease':
      return { operation, lease: hexadecimal(command.id) };
    case 'register':
    case 'announce':
      return { operation: `${operation}-member`, id: command.id, peerAddress: command.address };
    case 'change-members':
      return { operation, add: command.add, remove: command.remove, voters: latestEpoch(membership).voters };
    case 'set-member-policy':
      return { operation, replaceAfterMs: command.replaceAfterMs };
    case 'set-limits':
      return { operation, quotaBytes: limits?.quotaBytes };
    case 'set-alarm':
      return { operation: command.isActive ? 'raise-alarm' : 'clear-alarm', id: hexadecimal(command.member) };
    case 'raise-version':
      return { operation, stateVersion: version.number };
    case 'import':
      return { operation: 'migrate', step: command.action.kind };
    case 'shard': {
      const { kind } = command.command;
      if (kind?.$case === 'change') return { operation: 'change-shards', step: kind.value.kind?.$case };
      const lease = kind?.$case === 'lease' ? kind.value.lease : undefined;
      return lease
        ? { operation: 'end-lease', lease: hexadecimal(lease.id) }
        : { operation: 'recover-group' };
    }
    default:
      return { operation };
  }
}

/** The field `operation` and those that belong to it, as `fieldsText` encodes them. */
export function operationText(entry: Entry, after: Settings): string {
  const fields = fieldsOf(entry, after);
  const isKeyWrite =
    entry.kind === 'write' && (entry.operation.kind === 'text' || entry.operation.kind === 'transaction');
  return isKeyWrite ? `,"operation":"${String(fields['operation'])}"` : fieldsText(fields);
}

/** Returns the operation of a record of its own if a command has raised or cleared the alarm of the quota. */
export function alarmText(before: Settings, after: Settings): string | undefined {
  const isFull = after.limits?.isFull === true;
  if (isFull === (before.limits?.isFull === true)) return undefined;
  return fieldsText({ operation: isFull ? 'raise-alarm' : 'clear-alarm' });
}

const differ = (one: unknown, other: unknown): boolean =>
  one !== other && JSON.stringify(one) !== JSON.stringify(other);

/** A migration repeats these all the time. */
const reportingSteps: readonly string[] = [
  'report',
  'observe',
  'observe-restored',
  'leases',
  'compact',
  'changes',
];

/** Whether a command that has run, and has changed no key, gets a record. Renewals, sessions, logins and the steps of moves get none. */
export function hasEffect(entry: Entry, result: Result, before: Settings, after: Settings): boolean {
  if (entry.kind === 'write') {
    if (entry.operation.kind === 'transaction' || result.kind !== 'stored') return false;
    return typeof result.outcome !== 'string';
  }
  const { command } = entry;
  switch (command.kind) {
    case 'expire-lease':
      return result.kind === 'lease-expired' && result.expired;
    case 'import':
      return before.administration !== after.administration && !reportingSteps.includes(command.action.kind);
    case 'shard': {
      const { kind } = command.command;
      if (kind?.$case === 'lease')
        return kind.value.kind?.$case === 'forget' && after.leaseCount < before.leaseCount;
      return kind?.$case === 'change' && before.administration.sharding !== after.administration.sharding;
    }
    case 'first-revision':
      return before.administration !== after.administration;
    case 'set-alarm':
      return differ(before.limits?.alarms, after.limits?.alarms);
    default:
      return (
        before.version !== after.version ||
        differ(before.limits, after.limits) ||
        differ(before.membership, after.membership)
      );
  }
}
