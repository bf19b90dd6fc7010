import type { PeerRegistry } from '../replicated-log/peer-registry.js';
import type { CancelSignal } from '../runtime/cancellation.js';
import { encodeCommand } from '../state/parts/command.js';
import {
  areSameRequestLimits,
  defaultRequestLimits,
  usedHistoryLimitBytes,
  type RequestLimits,
} from '../state/limits.js';
import type { KeyValueStateMachine } from '../state/machine.js';
import { untilCompacted } from '../state/mvcc/history.js';
import {
  applyLimitsCommand,
  hasAlarm,
  usedBytes,
  type ClusterLimits,
  type SetLimits,
} from '../state/quotas/quota.js';
import { sizeText } from '../state/shards/room.js';
import { allKeys, quotedKey } from '../state/mvcc/spans.js';
import { addSpace, firstCursor, spaceSums, type SpaceCursor } from '../state/usage/space.js';
import type { ProposableLog } from './requests/frontend.js';
import type { HelloProtocol, LimitsProposal } from './membership/handshake.js';
import type { ReplicaSettings } from './replica-options.js';

/** Heap for the program itself and for requests in transit. */
const reservedBytes = 48 * 2 ** 20;
const leastSpareBytes = 8 * 2 ** 20;
/** A replica that installs a snapshot holds two states, and the garbage collector needs the rest. */
const stateShare = 0.4;

const defaultQuotaLimitBytes = 32 * 2 ** 30;
/** A file can have twice the size of its data, and a transfer or a defragmentation writes a second one. */
export const diskShare = 0.2;

const measuringLimitMs = 10_000;
const warningIntervalMs = 60_000;

/** A member without the flags counts with the defaults, so no member receives a command that its software cannot hold. */
function lowestRequests(proposals: readonly LimitsProposal[]): RequestLimits | undefined {
  const all = proposals.map(({ requests = defaultRequestLimits }) => requests);
  const lowest = {
    bytes: Math.min(...all.map(({ bytes }) => bytes)),
    operations: Math.min(...all.map(({ operations }) => operations)),
  };
  return areSameRequestLimits(lowest, defaultRequestLimits) ? undefined : lowest;
}

/** The limits that suit all of the given members: the lowest quota of an operator, or else one that fits the smallest heap. */
export function limitsFor(proposals: readonly LimitsProposal[]): SetLimits {
  const heapBytes = Math.min(...proposals.map((proposal) => proposal.heapBytes));
  const stateBytes = Math.floor(stateShare * Math.max(heapBytes - reservedBytes, leastSpareBytes));
  const historyBytes = Math.min(usedHistoryLimitBytes, Math.floor(stateBytes / 3));
  const common = { kind: 'set-limits', historyBytes, requests: lowestRequests(proposals) } as const;
  const chosen = proposals.map(({ quotaBytes }) => quotaBytes).filter((bytes) => bytes !== 0);
  if (chosen.length === 0) return { ...common, quotaBytes: stateBytes - historyBytes, isDefault: true };
  const limited = chosen.filter((bytes) => bytes > 0);
  const quotaBytes = limited.length === 0 ? 0 : Math.min(...limited);
  return { ...common, quotaBytes, isDefault: false };
}

const isHistoryKept = (proposals: readonly LimitsProposal[]): boolean =>
  proposals.some(({ keepsHistory }) => keepsHistory);

/** As `limitsFor`, but a default quota fits the disks of the members that have one. */
export function largeLimitsFor(
  proposals: readonly LimitsProposal[],
  now: { readonly usedBytes: number; readonly quotaBytes: number },
): SetLimits {
  const inMemory = limitsFor(proposals);
  const historyBytes = isHistoryKept(proposals) ? untilCompacted : inMemory.historyBytes;
  if (!inMemory.isDefault) return { ...inMemory, historyBytes };
  const fitting = Math.min(
    defaultQuotaLimitBytes,
    ...proposals.map((one) =>
      one.diskBytes === undefined ? limitsFor([one]).quotaBytes : Math.ceil(diskShare * one.diskBytes),
    ),
  );
  // A default must not reject data that an earlier quota has admitted.
  return {
    ...inMemory,
    historyBytes,
    quotaBytes: now.usedBytes > fitting ? Math.max(fitting, now.quotaBytes) : fitting,
  };
}

export interface LimitsOptions {
  readonly settings: Pick<ReplicaSettings, 'proposedLimits' | 'helloIntervalMs' | 'clock' | 'logger'>;
  readonly state: KeyValueStateMachine;
  readonly registry: Pick<PeerRegistry, 'peers' | 'activeReplicas'>;
  readonly helloProtocol: Pick<HelloProtocol, 'lastHello' | 'nextRound'>;
  readonly log: ProposableLog;
  readonly isServing: () => boolean;
  /** The number of replicas that act before this one. */
  readonly precedence: () => number;
  readonly closing: CancelSignal;
}

const isUnset = ({ limits }: KeyValueStateMachine): boolean => limits.historyBytes === 0;

/** Until the first limits are in the log, a replica follows its own flags, so that they hold from its first request. */
export const requestLimitsOf = (
  state: KeyValueStateMachine,
  own: LimitsProposal | undefined,
): RequestLimits => (isUnset(state) ? own : state.limits)?.requests ?? defaultRequestLimits;

/** One member is enough to keep the history, so that need not wait for an absent one. The other limits stay as they are. */
function commandToKeepHistory(
  limits: ClusterLimits,
  present: readonly LimitsProposal[],
): SetLimits | undefined {
  if (limits.historyBytes === untilCompacted || !isHistoryKept(present)) return undefined;
  const { quotaBytes, requests, origin } = limits;
  return {
    kind: 'set-limits',
    quotaBytes,
    requests,
    isDefault: origin !== 'operator',
    historyBytes: untilCompacted,
  };
}

/** The command that brings the state in line with the Hellos; undefined if there is nothing to do. */
function dueCommand(options: LimitsOptions, own: LimitsProposal): SetLimits | undefined {
  const { state, registry, helloProtocol, settings } = options;
  const { limits } = state;
  if (!options.isServing()) return undefined;
  const active = registry.activeReplicas(2 * settings.helloIntervalMs);
  const others = registry.peers
    .filter((peer) => active.includes(peer))
    .flatMap((peer) => helloProtocol.lastHello(peer)?.proposedLimits ?? []);
  // An absent member can be the smallest, or the one with the flag. Only the first limits do not wait for it.
  if (others.length < registry.peers.length && !isUnset(state))
    return commandToKeepHistory(limits, [own, ...others]);
  const now = { usedBytes: usedBytes(state.versions), quotaBytes: limits.quotaBytes };
  const command = largeLimitsFor([own, ...others], now);
  const next = applyLimitsCommand(limits, command, now.usedBytes);
  const fields = ['origin', 'quotaBytes', 'historyBytes'] as const;
  const isSame =
    fields.every((field) => next[field] === limits[field]) &&
    areSameRequestLimits(next.requests, limits.requests);
  return isSame ? undefined : command;
}

async function proposeIfDue(options: LimitsOptions, own: LimitsProposal): Promise<void> {
  const { settings, log, state, closing } = options;
  if (dueCommand(options, own) === undefined) return;
  await settings.clock.sleep(options.precedence() * settings.helloIntervalMs, closing);
  if (dueCommand(options, own) === undefined) return;
  // A replica that is behind must not undo limits that it has not applied yet.
  await log.readBarrier(closing);
  const command = dueCommand(options, own);
  if (command === undefined) return;
  const isChange = !isUnset(state);
  await log.propose({ command: encodeCommand(command), signal: closing });
  if (!isChange) return;
  const { quotaBytes, historyBytes, requests = defaultRequestLimits } = state.limits;
  settings.logger.info('limits-changed', 'changed the limits of the cluster', {
    quotaBytes,
    historyBytes,
    maxRequestBytes: requests.bytes,
    maxTxnOps: requests.operations,
  });
}

/** The alarm must not wait long, so a large store is measured only in part. */
async function largestPrefixes({ state, settings, closing }: LimitsOptions): Promise<object> {
  const [sums, { clock }] = [spaceSums(), settings];
  const [query, endMs] = [{ prefix: '', depth: 0, spans: [allKeys] }, clock.now() + measuringLimitMs];
  let cursor: SpaceCursor | undefined = firstCursor;
  try {
    while (cursor !== undefined && clock.now() < endMs && !closing.aborted)
      cursor = await addSpace(sums, state.versions, query, cursor, clock);
  } catch {
    // The state file reports its own failures.
  }
  const largest = sums
    .largest(3)
    .map(([prefix, { bytes, historyBytes }]) => `${quotedKey(prefix)} ${sizeText(bytes + historyBytes)}`);
  return { largestPrefixes: largest.join(', '), ...(cursor && { isPartlyMeasured: true }) };
}

/** Returns whether there was a cause for a warning. */
function warn(options: LimitsOptions): boolean {
  const { limits, versions } = options.state;
  const { logger } = options.settings;
  const fields = { usedBytes: usedBytes(versions), quotaBytes: limits.quotaBytes };
  if (hasAlarm(limits)) {
    const remedy = versions.historyQuotaBytes > 0 ? 'delete keys, compact' : 'delete keys';
    const message = `alarm NOSPACE: writes are rejected; ${remedy}, raise --quota-backend-bytes or disarm the alarm`;
    void largestPrefixes(options).then((largest) =>
      logger.warn('no-space-alarm', message, { ...fields, ...largest }),
    );
  } else if (limits.origin === 'waived') {
    const message =
      'running without a quota because the data exceeded the default; set --quota-backend-bytes';
    logger.warn('quota-missing', message, fields);
  }
  return hasAlarm(limits) || limits.origin === 'waived';
}

/** Proposes the limits that follow from the flags and the memory of all members (R14), and warns of alarms. Every replica does this. */
export async function maintainLimits(options: LimitsOptions): Promise<void> {
  const { settings, state, closing } = options;
  const { proposedLimits, clock, helloIntervalMs } = settings;
  if (proposedLimits === undefined) return;
  let nextWarningMs = -Infinity;
  while (!closing.aborted) {
    // The next round shows whether a proposal that failed is still due.
    await proposeIfDue(options, proposedLimits).catch(() => undefined);
    if (clock.now() >= nextWarningMs && warn(options)) nextWarningMs = clock.now() + warningIntervalMs;
    // Clients can fill a small heap within one interval.
    await (isUnset(state) ? clock.sleep(helloIntervalMs / 10, closing) : options.helloProtocol.nextRound());
  }
}
