/**
 * The one way in which a write of a client is applied. The log can hold a write several times, and permissions or the owner of its keys
 * can have changed since it was proposed. `applyWrite` therefore passes it through a fixed chain of checks, and then records its result.
 * All replicas must reach the same result, so the order of the chain is part of every state version (R14).
 */

import { beginningOf } from '../../runtime/bytes.js';
import type { Sliced } from '../../runtime/time-slices.js';
import { leaseDenial, type Issuer } from '../administration.js';
import { authChangeItems } from '../auth/auth.js';
import { bytesWriteOf, type BytesWrite } from '../codec/write-decoder.js';
import { textHashOf } from '../upgrade/write-hash.js';
import { recordedRepliesLimitBytes } from '../limits.js';
import { untilCompacted } from '../mvcc/history.js';
import { runOperation } from '../mvcc/operation.js';
import { hashBytes } from '../mvcc/version.js';
import {
  notAvailable,
  postponed,
  type SessionOperation,
  type Result,
  type WriteResult,
} from '../operation.js';
import { keptRequestLimitsOf } from '../machine-options.js';
import { noOwner } from '../auth/owner.js';
import { idIn, startIn } from '../sessions/request-name.js';
import type { SlotContext } from '../parts/part.js';
import { applyQuotaChange, quotaCheckOf } from '../parts/quotas.js';
import { runOverGroups } from '../parts/shards.js';
import { isFenced, rightsChanged, applyAuthChange } from '../parts/users.js';
import { notHere, acceptsKey, acceptsOperation, readsLostHistory, footprintOf } from '../shards/ownership.js';
import { borderLimitBytes } from '../mvcc/spans.js';
import type { State } from '../state.js';
import { noSpace } from '../texts/versioned-texts.js';
import { isFreeRewrite } from './claim-rewrite.js';
import { textsOf, type Write } from './entry.js';
import { noIdentity, identityOf, type WriteIdentity } from '../sessions/session-entry.js';
import { storeWriteIdentity, BytesWriteIdentity } from './write-identity.js';

/** An operation whose texts are hashed. */
type Prepared = SessionOperation | BytesWrite;

/** @param isPostponed see slot-cost.ts */
export function* applyWrite(context: SlotContext, write: Write, isPostponed: boolean): Sliced<Result> {
  const { state } = context;
  const { version, sessions } = state;
  const store = state.store.versions;
  const { session } = write;
  const name = version.hasRequestIds ? write.requestId : undefined;
  const requestId = name === undefined ? undefined : idIn(name);
  const startMs = name === undefined ? undefined : startIn(name);
  const operation = prepare(state, write);

  // 1. The copy of a batch runs none of the writes that its session covers (R9).
  if (write.batchSession !== undefined && version.hasOwners)
    sessions.claimForReplicas(write.batchSession.clientId);
  if (write.batchSession !== undefined && version.numbersBatches)
    context.batchRefusal = sessions.beginBatch(write.batchSession);
  if (session === undefined && context.batchRefusal !== undefined) return context.batchRefusal;
  if (isPostponed) return postponed;

  if (write.operation.kind !== 'text' || version.keepsHistoryOfTexts) {
    if (!version.hasVersionedStore) return notAvailable;
    // A client that compacts expects the history to stay until it does, even if the limit has overtaken this request.
    const keepsHistory = operation.kind === 'compact' && version.hasLargeStores;
    store.raiseHistoryLimit(keepsHistory ? untilCompacted : state.usedHistoryLimitBytes);
  }

  // 2. Permissions must not have changed (R23). A copy that ran before keeps its result.
  if (isFenced(state, write.issuer)) return (session && recordedResultOf(state, write)) ?? rightsChanged;

  // 3. The session must be the client's, and a copy in it gets the recorded result (R8).
  const refusal = session && sessions.refuseForeign(session.clientId, write.issuer.owner);
  if (refusal !== undefined) return refusal;
  const identity =
    session === undefined && requestId === undefined ? noIdentity : identify(state, write, operation);
  const decision = session && sessions.beginWrite(session, identity);
  if (decision?.kind === 'duplicate') return decision.result;
  if (decision?.kind === 'refused') return decision;

  // 4. This group must own the keys. A session records the refusal (S11), but no request id does (S12).
  let result = isOwned(state, operation) ? undefined : notHere;

  // 5. A copy with a request id gets the recorded result. A write that may be the copy of a forgotten one does not run (R8).
  if (requestId !== undefined) result ??= state.requests.recorded(requestId, identity);
  const isNew = result === undefined && requestId !== undefined;
  if (isNew && isExpired(state, startMs)) return requestExpired;
  const isRecordable = isNew && hasRoomForId(state, write.issuer, startMs !== undefined);
  // A later copy of a write with a session could run after this refusal. The session protects it instead.
  if (isNew && !isRecordable && session === undefined) return requestsFull;

  // 6. The write runs.
  if (result === undefined) {
    context.hasRun = true;
    result =
      'key' in operation ? runText(state, operation) : yield* runOnStore(context, operation, write.issuer);
    if (isRecordable) recordRequest(state, requestId, startMs, identity, result, operation, write.issuer);
  }
  if (session !== undefined)
    sessions.record(session, result, version.recordsWriteHashes ? identity.hash : undefined);
  if (version.boundsSlots && identity !== noIdentity) {
    sessions.trim(recordedRepliesLimitBytes.ofSessions);
    state.requests.trim(recordedRepliesLimitBytes.ofRequestIds);
  }
  return result.kind === 'put' && requestId === undefined && version.hasVersionedStore
    ? { kind: 'put', revision: store.revision }
    : result;
}

/** Returns the result of an earlier copy of a write, if its session or its request id has recorded one. Changes nothing. */
export function recordedResultOf(state: State, write: Write): Result | undefined {
  const { session, requestId, operation } = write;
  const identity = identify(
    state,
    write,
    operation.kind === 'text' ? bytesWriteOf(textsOf(operation)) : operation,
  );
  if (session === undefined)
    return requestId === undefined ? undefined : state.requests.recorded(idIn(requestId), identity);
  if (state.sessions.refuseForeign(session.clientId, write.issuer.owner) !== undefined) return undefined;
  const decision = state.sessions.decideRepeated(session, identity);
  return decision?.kind === 'duplicate' ? decision.result : decision;
}

function prepare({ version }: State, { operation, requestId }: Write): Prepared {
  if (operation.kind !== 'text') return operation;
  // All releases replace invalid UTF-8 in exactly these two cases.
  if (!version.hasVersionedStore || requestId !== undefined) return bytesWriteOf(textsOf(operation));
  return { kind: operation.action, key: hashBytes(operation.key), value: hashBytes(operation.value) };
}

function identify({ version }: State, { bytes, requestId }: Write, operation: Prepared): WriteIdentity {
  if (!('key' in operation)) return storeWriteIdentity(bytes, requestId);
  return version.hashesWritesAsBytes ? new BytesWriteIdentity(operation) : identityOf(textHashOf(operation));
}

function isOwned({ administration: { sharding } }: State, operation: Prepared): boolean {
  if (sharding === undefined) return true;
  return 'key' in operation
    ? acceptsKey(sharding, operation.key.text)
    : acceptsOperation(sharding, operation);
}

const runText = (state: State, write: BytesWrite): WriteResult =>
  quotaCheckOf(state)?.refusalOfText(write) ??
  (state.admits(1, write.key.text.length + write.value.text.length)
    ? state.store.apply(write, state.version.keepsLeasesOfTexts)
    : noSpace);

function* runOnStore(
  { state, budget }: SlotContext,
  operation: SessionOperation,
  issuer: Issuer,
): Sliced<WriteResult> {
  const { administration, version } = state;
  const { sharding } = administration;
  const store = state.store.versions;
  if (operation.kind === 'change-auth') {
    if (budget?.isSpent === true) yield;
    budget?.spend(authChangeItems(administration.auth), 0);
    return applyAuthChange(state, operation.change, store);
  }
  if (operation.kind === 'change-quota') return applyQuotaChange(state, operation.change, store);
  if (sharding && operation.kind === 'transaction' && readsLostHistory(sharding, operation.transaction))
    return { kind: 'stored', outcome: 'revision-compacted' };
  const denial =
    issuer.user === ''
      ? undefined
      : yield* leaseDenial(administration, issuer, operation, store, version, budget);
  const early = denial ?? runOverGroups(state, operation, store);
  if (early !== undefined) return early;
  const quotaCheck = quotaCheckOf(state);
  const admits = version.rewritesClaims && isFreeRewrite(store, operation) ? undefined : state.admits;
  const outcome = yield* runOperation(store, operation, admits, budget, quotaCheck);
  if (operation.kind === 'compact' && version.dropsLargeCompactedRevisions && sharding === undefined)
    store.dropLargeCompactedRevision();
  return quotaCheck?.refusal ?? { kind: 'stored', outcome };
}

const requestExpired: Result = {
  kind: 'refused',
  refusal: 'request-expired',
  detail:
    'outcome unknown: this attempt was not executed, but the store has forgotten the request ids of calls that began at this time. ' +
    'If the call is new, check the clock of the client',
};

const requestsFull: Result = {
  kind: 'refused',
  refusal: 'requests-full',
  detail: 'not executed: this user has sent too many request ids within a minute; retry',
};

const isExpired = ({ requests }: State, startMs: number | undefined): boolean =>
  startMs !== undefined && requests.kept.mayHaveForgotten(startMs);

function hasRoomForId(
  { version, requests, options }: State,
  { owner = noOwner }: Issuer,
  isTimed: boolean,
): boolean {
  if (!version.keepsRequests) return true;
  const limits = keptRequestLimitsOf(options);
  return version.forgetsByCommand
    ? requests.kept.hasRoom(owner, isTimed, limits)
    : requests.kept.makeRoom(owner, limits);
}

function recordRequest(
  state: State,
  id: string,
  startMs: number | undefined,
  identity: WriteIdentity,
  result: WriteResult,
  operation: Prepared,
  { owner }: Issuer,
): void {
  // The write is repeated if this group only had not adopted the lease.
  const lacksLease = result.kind === 'stored' && result.outcome === 'lease-not-found';
  if (lacksLease && state.administration.sharding?.map?.hasLanes === true) return;
  const { version, requests, administration, options } = state;
  // Most clusters never have shards, and keys would take half of their table.
  const needsKey = !version.keepsRequests || administration.sharding !== undefined;
  const firstKey = needsKey ? (version.allowsShards ? firstKeyOf(operation) : undefined) : '';
  const key = firstKey === undefined ? undefined : beginningOf(firstKey, borderLimitBytes);
  if (version.keepsRequests)
    requests.keep(
      { id, startMs, owner: owner ?? noOwner, key, writeHash: identity.hash, result },
      keptRequestLimitsOf(options),
    );
  else requests.record(id, identity, result, key, version.hasOwners ? owner : noOwner);
}

function firstKeyOf(operation: Prepared): string | undefined {
  if ('key' in operation) return operation.key.text;
  return operation.kind === 'transaction' ? footprintOf(operation.transaction).ranges[0]?.key : undefined;
}
