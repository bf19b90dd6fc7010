import { ImportServiceService as service } from '../../../gen/synod/admin/v1/admin.js';
import { invalidArgument } from '../../replica/call-errors.js';
import { CallError } from '../../rpc/call-error.js';
import { parseField } from '../../rpc/decoding.js';
import { importStepFromWire } from '../../state/codec/administration-wire.js';
import { canBeginImport, importStepProblem } from '../../state/import-steps.js';
import type { AccessControl } from '../access/access-control.js';
import { Caller, type CalledReplica } from '../caller.js';
import { notUpgraded } from '../etcd/errors.js';
import { unary, type Method } from '../method.js';

/** The method of `ImportService`. */
export const importMethod = (replica: CalledReplica, access: AccessControl | undefined): Method =>
  unary(service.apply, { permission: 'admin', waitsForLeader: true }, async ({ step: message }, context) => {
    const caller = Caller.of(replica, access, context, 'many', { waitsForLeader: true });
    const step = message && parseField(() => importStepFromWire(message));
    if (step === undefined) await caller.barrier();
    if (!replica.view().hasAdministration) throw notUpgraded('data cannot be imported');
    const invalid = step && importStepProblem(step);
    if (invalid !== undefined) throw invalidArgument('BAD_REQUEST', invalid);
    const problem = step && (await caller.administer(step));
    if (problem !== undefined)
      throw new CallError({ code: 'FAILED_PRECONDITION', reason: 'BAD_REQUEST', message: problem });
    const view = replica.view();
    return { lastStep: view.administration.importStep, canBegin: canBeginImport(view.administration, view) };
  });
