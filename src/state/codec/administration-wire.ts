import * as wire from '../../../gen/synod/admin/v1/admin.js';
import { fromBinaryString as bytesOf, toBinaryString as textOf } from '../../runtime/bytes.js';
import { initialAdministration, type Administration, type Login } from '../administration.js';
import { byName, type Auth, type Permission } from '../auth/auth.js';
import { isAuthAction, type AuthChange } from '../auth/changes.js';
import type { ImportAction, ImportStep } from '../import/steps.js';
import type { ImportedChange } from '../mvcc/import.js';
import type { PrefixUse } from '../quotas/meter.js';
import { quotasFromWire, quotasToWire, usesFromWire, usesToWire } from './quota-wire.js';

const optionalBytes = (text: string | undefined): Buffer | undefined =>
  text === undefined ? undefined : bytesOf(text);

const permissionToWire = ({ type, key, end = '' }: Permission): wire.Permission => ({
  type,
  key: bytesOf(key),
  end: bytesOf(end),
});

const permissionFromWire = ({ type, key, end }: wire.Permission): Permission => ({
  type,
  key: textOf(key),
  end: end.length === 0 ? undefined : textOf(end),
});

export const authChangeToWire = ({
  action,
  user,
  role,
  passwordHash,
  permission,
}: AuthChange): wire.AuthChange => ({
  action,
  user: bytesOf(user),
  role: bytesOf(role),
  passwordHash: optionalBytes(passwordHash),
  permission: permission && permissionToWire(permission),
});

export function authChangeFromWire({
  action,
  user,
  role,
  passwordHash,
  permission,
}: wire.AuthChange): AuthChange {
  if (!isAuthAction(action)) throw new Error('the log holds a change of users of an unknown kind');
  return {
    action,
    user: textOf(user),
    role: textOf(role),
    passwordHash: passwordHash && textOf(passwordHash),
    permission: permission && permissionFromWire(permission),
  };
}

export const loginToWire = ({ user, tokenHash, revision }: Login): wire.Login => ({
  user: bytesOf(user),
  tokenHash: bytesOf(tokenHash),
  revision,
});

export const loginFromWire = ({ user, tokenHash, revision }: wire.Login): Login => ({
  kind: 'log-in',
  user: textOf(user),
  tokenHash: textOf(tokenHash),
  revision,
});

const authToWire = ({
  isEnabled,
  isProtected,
  needsCertificates,
  revision,
  users,
  roles,
}: Auth): wire.Auth => ({
  isEnabled,
  isProtected,
  needsCertificates,
  revision,
  users: byName(users).map(([name, user]) => ({
    name: bytesOf(name),
    passwordHash: optionalBytes(user.passwordHash),
    roles: user.roles.map(bytesOf),
    tokensFrom: user.tokensFrom,
  })),
  roles: byName(roles).map(([name, granted]) => ({
    name: bytesOf(name),
    permissions: granted.map(permissionToWire),
  })),
});

const authFromWire = ({
  isEnabled,
  isProtected,
  needsCertificates,
  revision,
  users,
  roles,
}: wire.Auth): Auth => ({
  isEnabled,
  ...(isProtected === true && { isProtected }),
  ...(needsCertificates === true && { needsCertificates }),
  revision,
  users: new Map(
    users.map(({ name, passwordHash, roles: held, tokensFrom }) => [
      textOf(name),
      { passwordHash: passwordHash && textOf(passwordHash), roles: held.map(textOf), tokensFrom },
    ]),
  ),
  roles: new Map(roles.map(({ name, permissions }) => [textOf(name), permissions.map(permissionFromWire)])),
});

const changeToWire = (change: ImportedChange): wire.ImportedChange => ({
  ...change,
  key: bytesOf(change.key),
  value: bytesOf(change.value),
  lease: change.lease ?? '0',
});

const changeFromWire = (change: wire.ImportedChange): ImportedChange => ({
  ...change,
  key: textOf(change.key),
  value: textOf(change.value),
  lease: change.lease === '0' ? undefined : change.lease,
});

function actionToWire(action: ImportAction): wire.ImportStep['action'] {
  switch (action.kind) {
    case 'begin':
      return { $case: 'begin', value: action.compactRevision };
    case 'changes':
      return {
        $case: 'changes',
        value: { changes: action.changes.map(changeToWire), isComplete: action.isComplete },
      };
    case 'leases':
      return { $case: 'leases', value: { leases: [...action.leases] } };
    case 'finish':
      return { $case: 'finish', value: authToWire(action.auth) };
    case 'fence':
      return { $case: 'fence', value: { ...action, sourceUrls: [...(action.sourceUrls ?? [])] } };
    case 'abort':
      return { $case: 'abort', value: { alarmId: action.alarmId ?? '0' } };
    case 'confirm':
      return { $case: 'confirm', value: { acceptsLoss: action.acceptsLoss === true } };
    case 'observe':
      return { $case: 'observe', value: action };
    case 'claim':
      return { $case: 'claim', value: action };
    case 'compact':
      return { $case: 'compact', value: action.revision };
    case 'report':
      return { $case: 'report', value: action };
    case 'open-relay':
      if (action.route === undefined) return { $case: 'openRelay', value: action.replicaId };
      return { $case: 'openRoutedRelay', value: { ...action.route, replicaId: action.replicaId } };
    case 'route-relay':
      return {
        $case: 'routeRelay',
        value: { target: '', urls: [], ...action.route, replicaId: action.replicaId },
      };
    case 'close-relay':
      return { $case: 'closeRelay', value: action };
    case 'freeze':
    case 'thaw':
      return { $case: action.kind, value: action.alarmId };
    case 'observe-restored':
      return { $case: 'observeRestored', value: action };
    case 'hand-over':
      return { $case: 'handOver', value: action };
  }
}

function actionFromWire(action: wire.ImportStep['action']): ImportAction {
  switch (action?.$case) {
    case 'begin':
      return { kind: 'begin', compactRevision: action.value };
    case 'changes':
      return {
        kind: 'changes',
        changes: action.value.changes.map(changeFromWire),
        isComplete: action.value.isComplete,
      };
    case 'leases':
      return { kind: 'leases', leases: action.value.leases };
    case 'finish':
      return { kind: 'finish', auth: authFromWire(action.value) };
    case 'fence':
      return { kind: 'fence', ...action.value };
    case 'abort':
      return { kind: 'abort', alarmId: action.value.alarmId === '0' ? undefined : action.value.alarmId };
    case 'confirm':
      return { ...action.value, kind: 'confirm' };
    case 'observe':
      return { ...action.value, kind: 'observe' };
    case 'claim':
      return { ...action.value, kind: 'claim' };
    case 'compact':
      return { kind: 'compact', revision: action.value };
    case 'report':
      return { ...action.value, kind: 'report' };
    case 'openRelay':
      return { kind: 'open-relay', replicaId: action.value };
    case 'openRoutedRelay': {
      const { replicaId, ...route } = action.value;
      return { kind: 'open-relay', replicaId, route };
    }
    case 'routeRelay': {
      const { replicaId, ...route } = action.value;
      return { kind: 'route-relay', replicaId, route: route.target === '' ? undefined : route };
    }
    case 'closeRelay':
      return { ...action.value, kind: 'close-relay' };
    case 'freeze':
    case 'thaw':
      return { kind: action.$case, alarmId: action.value };
    case 'observeRestored': {
      const { alarmId, restored } = action.value;
      if (restored === undefined) throw new RangeError('the observation is missing');
      return { kind: 'observe-restored', alarmId, restored };
    }
    case 'handOver':
      if (action.value.successorClusterId === undefined)
        throw new RangeError('the handover names no cluster');
      return { ...action.value, kind: 'hand-over', successorClusterId: action.value.successorClusterId };
    case undefined:
      throw new RangeError('the step of the import is of an unknown kind');
  }
}

export const importStepToWire = ({ run, number, action }: ImportStep): wire.ImportStep => ({
  run,
  number,
  action: actionToWire(action),
});

export const importStepFromWire = ({ run, number, action }: wire.ImportStep): ImportStep => ({
  kind: 'import',
  run,
  number,
  action: actionFromWire(action),
});

/** Digests and snapshots need the same bytes many times. No change leads back to the initial value, which has no bytes. */
const encodings = new WeakMap<Administration, Uint8Array>([[initialAdministration, new Uint8Array()]]);

export function encodeAdministration(value: Administration): Uint8Array {
  const bytes =
    encodings.get(value) ??
    wire.Administration.encode({
      ...value,
      sharding: value.sharding,
      auth: authToWire(value.auth),
      pending: value.pending.map(changeToWire),
      lastBatches: [...(value.lastBatches ?? [])],
      quotas: value.quotas && quotasToWire(value.quotas),
      prefixUses: value.prefixUses && usesToWire(value.prefixUses),
    }).finish();
  encodings.set(value, bytes);
  return bytes;
}

/** The counters change with each write, so their encoding is appended to the cached one of the users and the map. */
export function withPrefixUses(value: Administration, prefixUses: readonly PrefixUse[]): Administration {
  if (prefixUses.length === 0) return value;
  const result = { ...value, prefixUses };
  const empty = wire.Administration.decode(new Uint8Array());
  const lastField = wire.Administration.encode({ ...empty, prefixUses: usesToWire(prefixUses) }).finish();
  encodings.set(result, Buffer.concat([encodeAdministration(value), lastField]));
  return result;
}

/** @throws Error if the bytes are invalid */
export function decodeAdministration(bytes: Uint8Array): Administration {
  if (bytes.length === 0) return initialAdministration;
  const {
    auth,
    pending,
    importedPart,
    changeover,
    source,
    relays,
    freeze,
    sharding,
    origin,
    layout,
    parentHistoryId,
    lastBatches,
    quotas,
    prefixUses,
    ...rest
  } = wire.Administration.decode(bytes);
  if (auth === undefined) throw new Error('the users and roles are missing');
  return {
    ...rest,
    auth: authFromWire(auth),
    pending: pending.map(changeFromWire),
    ...(importedPart && { importedPart }),
    ...(changeover && { changeover }),
    ...(source && { source }),
    ...(relays && { relays }),
    ...(freeze && { freeze }),
    ...(sharding && { sharding }),
    ...(origin && { origin }),
    ...(layout && { layout }),
    ...(parentHistoryId && { parentHistoryId }),
    ...(lastBatches.length > 0 && { lastBatches }),
    ...(quotas && { quotas: quotasFromWire(quotas) }),
    ...(prefixUses && { prefixUses: usesFromWire(prefixUses) }),
  };
}
