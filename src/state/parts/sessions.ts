import type { Random } from '../../runtime/random.js';
import { clientId, type Command, type SessionRequest } from '../operation.js';
import type { Part } from './part.js';

/** Random offsets are below this bound. Ids stay safe integers, and those of two clusters hardly ever overlap. */
export const idOffsetLimit = 2 ** 48;

export const openSessionCommand = (random: Random): Command => ({
  kind: 'open-session',
  idOffset: 1 + random.below(idOffsetLimit - 1),
});

export const sessionsPart: Part<SessionRequest['kind']> = {
  rules: {
    'open-session': {
      toWire: ({ idOffset }) => ({ $case: 'openSession', value: { idOffset } }),
      problem: ({ idOffset }) =>
        idOffset < idOffsetLimit ? undefined : `the offset ${idOffset} of session ids is too high`,
      apply: ({ state: { sessions, version } }, { idOffset }) => ({
        kind: 'session-opened',
        clientId: sessions.open(
          version.hasRandomSessionIds ? idOffset : 0,
          version.expiresUnusedSessionsFirst,
        ),
      }),
    },
    'close-session': {
      toWire: (command) => ({ $case: 'closeSession', value: { clientId: command.clientId } }),
      apply({ state }, command) {
        state.sessions.close(command.clientId);
        return { kind: 'session-closed' };
      },
    },
  },
  fromWire(kind) {
    if (kind?.$case === 'openSession') return { kind: 'open-session', ...kind.value };
    return kind?.$case === 'closeSession'
      ? { kind: 'close-session', clientId: clientId(kind.value.clientId) }
      : undefined;
  },
};
