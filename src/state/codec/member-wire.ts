import type { Command as CommandMessage } from '../../../gen/synod/kv/v1/command.js';
import { incarnation, replicaId } from '../../replicated-log/ids.js';
import type { MemberCommand } from '../../replicated-log/membership.js';

type Kind = CommandMessage['kind'];

export function memberCommandToWire(command: MemberCommand): Kind {
  switch (command.kind) {
    case 'register': {
      const { id, directory, address, urls = [] } = command;
      return { $case: 'register', value: { replicaId: id, directory, address, urls: [...urls] } };
    }
    case 'announce': {
      const { id, address, urls = [], becomesVoter } = command;
      return { $case: 'announce', value: { replicaId: id, address, urls: [...urls], becomesVoter } };
    }
    case 'set-member-policy':
      return { $case: 'setMemberPolicy', value: { replaceAfterMs: command.replaceAfterMs } };
    case 'change-members': {
      const { epoch, add, remove } = command;
      return { $case: 'changeMembers', value: { epoch, add: [...add], remove: [...remove] } };
    }
    case 'settle-members':
      return { $case: 'settleMembers', value: { epoch: command.epoch } };
  }
}

/** Returns undefined for other commands. @throws RangeError if an id is invalid */
export function memberCommandFromWire(kind: Kind): MemberCommand | undefined {
  switch (kind?.$case) {
    case 'register': {
      const { replicaId: id, directory, address, urls } = kind.value;
      return {
        kind: 'register',
        id: id === undefined ? undefined : replicaId(id),
        directory: incarnation(directory),
        address,
        ...(urls.length > 0 && { urls }),
      };
    }
    case 'announce': {
      const { replicaId: id, address, urls, becomesVoter } = kind.value;
      return {
        kind: 'announce',
        id: id === undefined ? undefined : replicaId(id),
        address,
        ...(urls.length > 0 && { urls }),
        becomesVoter,
      };
    }
    case 'setMemberPolicy':
      return { kind: 'set-member-policy', replaceAfterMs: kind.value.replaceAfterMs };
    case 'changeMembers': {
      const { epoch, add, remove } = kind.value;
      return { kind: 'change-members', epoch, add: add.map(replicaId), remove: remove.map(replicaId) };
    }
    case 'settleMembers':
      return { kind: 'settle-members', epoch: kind.value.epoch };
    default:
      return undefined;
  }
}
