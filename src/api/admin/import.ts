import { ImportServiceService as service, type ApplyResponse } from '../../../gen/synod/admin/v1/admin.js';
import { invalidArgument } from '../../replica/requests/call-errors.js';
import type { VotingBackend } from '../../replica/service-backend.js';
import { CallError } from '../../rpc/call-error.js';
import { parseField } from '../../rpc/decoding.js';
import { hasChangedOver, isFencing, openRelays } from '../../state/messages/changeover.js';
import { importStepFromWire } from '../../state/codec/administration-wire.js';
import {
  canBeginImport,
  copiedRevision,
  importStepProblem,
  type ImportStep,
} from '../../state/import/steps.js';
import { barrier, frontendFor, type Call } from '../call/call.js';
import { callerOf } from '../call/caller.js';
import { unary, type Method } from '../call/method.js';

const rejected = (message: string): CallError =>
  new CallError({ code: 'FAILED_PRECONDITION', reason: 'BAD_REQUEST', message });

/** Returns the step as it enters the log. @throws CallError */
function admitted(step: ImportStep, call: Call): ImportStep {
  const { action } = step;
  const isOfRelay =
    action.kind === 'open-relay' || action.kind === 'close-relay' || action.kind === 'route-relay';
  const invalid = isOfRelay ? 'only a replica can report on its relay' : importStepProblem(step);
  if (invalid !== undefined) throw invalidArgument('BAD_REQUEST', invalid);
  const isTrusted = call.access?.file !== undefined;
  return action.kind === 'claim' ? { ...step, action: { ...action, isTrusted } } : step;
}

/**
 * The log accepts `finish` without a fence, because a restore and the logs of earlier releases have such a step. From a client, it would
 * open the store beside an etcd that still accepts writes.
 */
function lacksFence({ action }: ImportStep, replica: VotingBackend): boolean {
  if (action.kind !== 'finish') return false;
  const { administration } = replica.view();
  return !isFencing(administration) && !hasChangedOver(administration);
}

function stateOf(replica: VotingBackend, call: Call): ApplyResponse {
  const view = replica.view();
  const { administration } = view;
  const { membership } = replica;
  const relays = openRelays(administration, membership);
  const routed = administration.isImporting ? relays : membership.replicas.map(({ id }): number => id);
  const peers = relays.length === 0 ? [] : replica.status().peers;
  return {
    lastStep: administration.importStep,
    canBegin: canBeginImport(administration, view),
    changeover: administration.changeover,
    source: administration.source,
    copiedRevision: copiedRevision(administration, view) ?? 0,
    compactRevision: view.compactRevision,
    relays,
    silentRelays: relays.filter((relay) => !peers.some(({ id, inContact }) => id === relay && inContact)),
    freeze: administration.freeze,
    hasShards: administration.sharding !== undefined,
    hasAccessFile: call.access?.file !== undefined,
    quotaCount: administration.quotas?.entries.length ?? 0,
    canFence: true,
    // The commands of 0.8.0 read this.
    canWatch: true,
    relayRoutes: (administration.relays?.routes ?? []).filter(({ replicaId }) => routed.includes(replicaId)),
    keepsRoutes: true,
  };
}

/** The method of `ImportService`. */
export const importMethod = (replica: VotingBackend): Method =>
  unary(service.apply, { permission: 'admin', waitsForLeader: true }, async ({ step: message }, context) => {
    const call = { ...context, waitsForLeader: context.clusterId === undefined };
    const step = message && parseField(() => importStepFromWire(message));
    if (step === undefined || lacksFence(step, replica)) await barrier(call, replica);
    if (step !== undefined && lacksFence(step, replica))
      throw rejected('the import was aborted, or has no fence; run `synod migrate --fence`');
    const proposal = step && { ...admitted(step, call), caller: callerOf(call) };
    const result = proposal && (await frontendFor(call, replica).propose(proposal, call));
    if (result !== undefined && result.kind !== 'administered')
      throw new Error(`import returned ${result.kind}`);
    const problem = result?.problem;
    if (problem !== undefined) throw rejected(problem);
    return stateOf(replica, call);
  });
