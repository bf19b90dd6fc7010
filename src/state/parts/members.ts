import { replicaId, incarnation } from '../../replicated-log/ids.js';
import { memberCommandProblem } from '../../replicated-log/membership-check.js';
import {
  withoutListing,
  withoutSharedAddress,
  withoutUrls,
  applyMemberCommand,
  type MemberCommand,
} from '../../replicated-log/membership.js';
import { listingToWire } from '../codec/membership-wire.js';
import type { Command } from '../operation.js';
import type { Rule, Part, WireKind } from './part.js';

const rule: Rule<MemberCommand> = {
  toWire,
  problem: memberCommandProblem,
  apply({ state, slot }, command) {
    const { version, options } = state;
    if (!version.hasMembership) return { kind: 'members-refused', refusal: 'not-available' };
    const shared = version.reservesSharedAddresses ? command : withoutSharedAddress(command);
    const listed = version.hasListings ? shared : withoutListing(shared);
    const known = version.hasPeerUrls ? listed : withoutUrls(listed);
    const { membership, result } = applyMemberCommand(
      state.membership,
      slot,
      known,
      options.changeDistanceSlots,
    );
    state.membership = membership;
    return result;
  },
};

export const membersPart: Part<MemberCommand['kind']> = {
  rules: {
    register: rule,
    announce: rule,
    'set-member-policy': rule,
    'change-members': rule,
    'settle-members': rule,
  },
  fromWire,
};

export const changesMembers = ({ kind }: Command): boolean => kind in membersPart.rules;

function toWire(command: MemberCommand): WireKind {
  switch (command.kind) {
    case 'register': {
      const { id, directory, address, urls = [], listing, loneClusterId } = command;
      return {
        $case: 'register',
        value: {
          replicaId: id,
          directory,
          address,
          urls: [...urls],
          ...listingToWire(listing),
          loneClusterId,
        },
      };
    }
    case 'announce': {
      const { id, address, urls = [], becomesVoter, mayShareAddress } = command;
      return {
        $case: 'announce',
        value: { replicaId: id, address, urls: [...urls], becomesVoter, mayShareAddress },
      };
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

function fromWire(kind: WireKind): MemberCommand | undefined {
  switch (kind?.$case) {
    case 'register': {
      const { replicaId: id, directory, address, urls, name, clientUrls, loneClusterId } = kind.value;
      return {
        kind: 'register',
        id: id === undefined ? undefined : replicaId(id),
        directory: incarnation(directory),
        address,
        ...(urls.length > 0 && { urls }),
        ...(name !== '' && { listing: { name, clientUrls } }),
        ...(loneClusterId && { loneClusterId }),
      };
    }
    case 'announce': {
      const { replicaId: id, address, urls, becomesVoter, mayShareAddress } = kind.value;
      return {
        kind: 'announce',
        id: id === undefined ? undefined : replicaId(id),
        address,
        ...(urls.length > 0 && { urls }),
        becomesVoter,
        ...(mayShareAddress === true && { mayShareAddress }),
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
