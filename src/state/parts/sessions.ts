import type { Random } from '../../runtime/random.js';
import { clientId, type Command, type SessionRequest } from '../operation.js';
import { noOwner, ownerField, type Owner } from '../auth/owner.js';
import type { Part } from './part.js';

/** Random offsets are below this bound. Ids stay safe integers, and those of two clusters hardly ever overlap. */
export const idOffsetLimit = 2 ** 48;

export const openSessionCommand = (random: Random, owner?: Owner): Command => ({
  kind: 'open-session',
  idOffset: 1 + random.below(idOffsetLimit - 1),
  ...ownerField(owner),
});

export const sessionsPart: Part<SessionRequest['kind']> = {
  rules: {
    'open-session': {
      isRepeatable: () => true,
      toWire: ({ idOffset, owner }) => ({ $case: 'openSession', value: { idOffset, owner } }),
      problem: ({ idOffset }) =>
        idOffset < idOffsetLimit ? undefined : `the offset ${idOffset} of session ids is too high`,
      apply({ state: { sessions, version } }, { idOffset, owner }) {
        if (version.hasSessionIdGaps) sessions.skipIds(idOffset);
        const id = sessions.open(
          version.hasRandomSessionIds ? idOffset : 0,
          version.expiresUnusedSessionsFirst,
          version.hasOwners ? owner : noOwner,
        );
        return { kind: 'session-opened', clientId: id };
      },
    },
    'close-session': {
      isRepeatable: () => true,
      toWire: (command) => ({
        $case: 'closeSession',
        value: { clientId: command.clientId, owner: command.owner },
      }),
      apply({ state }, command) {
        const refusal = state.sessions.refuseForeign(command.clientId, command.owner);
        if (refusal !== undefined) return refusal;
        state.sessions.close(command.clientId);
        return { kind: 'session-closed' };
      },
    },
  },
  fromWire(kind) {
    if (kind?.$case === 'openSession')
      return { kind: 'open-session', idOffset: kind.value.idOffset, ...ownerField(kind.value.owner) };
    return kind?.$case === 'closeSession'
      ? { kind: 'close-session', clientId: clientId(kind.value.clientId), ...ownerField(kind.value.owner) }
      : undefined;
  },
};
