import { ImportServiceService as service } from '../../../gen/synod/admin/v1/admin.js';
import { invalidArgument } from '../../replica/call-errors.js';
import { CallError } from '../../rpc/call-error.js';
import { parseField } from '../../rpc/decoding.js';
import { importStepFromWire } from '../../state/codec/administration-wire.js';
import { canBeginImport, importStepProblem, isChangeoverStep } from '../../state/import-steps.js';
import { checkAdministration } from '../call/availability.js';
import { barrier, frontendFor, type CalledReplica } from '../call/call.js';
import { notUpgraded } from '../etcd/errors.js';
import { unary, type Method } from '../method.js';

/** The method of `ImportService`. */
export const importMethod = (replica: CalledReplica): Method =>
  unary(service.apply, { permission: 'admin', waitsForLeader: true }, async ({ step: message }, context) => {
    const call = { ...context, waitsForLeader: context.clusterId === undefined };
    const step = message && parseField(() => importStepFromWire(message));
    const needsChangeovers = step !== undefined && isChangeoverStep(step);
    if (step === undefined || (needsChangeovers && !replica.view().hasChangeovers))
      await barrier(call, replica);
    checkAdministration(replica, 'data cannot be imported');
    if (needsChangeovers && !replica.view().hasChangeovers) throw notUpgraded('etcd cannot be fenced');
    const invalid = step && importStepProblem(step);
    if (invalid !== undefined) throw invalidArgument('BAD_REQUEST', invalid);
    const result = step && (await frontendFor(call, replica).propose(step, call));
    if (result !== undefined && result.kind !== 'administered')
      throw new Error(`import returned ${result.kind}`);
    const problem = result?.problem;
    if (problem !== undefined)
      throw new CallError({ code: 'FAILED_PRECONDITION', reason: 'BAD_REQUEST', message: problem });
    const view = replica.view();
    const { administration } = view;
    return {
      lastStep: administration.importStep,
      canBegin: canBeginImport(administration, view),
      canFence: view.hasChangeovers,
      changeover: administration.changeover,
    };
  });
