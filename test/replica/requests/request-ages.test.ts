import { expect } from 'chai';
import { realClock } from '../../../src/nodejs/clock.js';
import { RequestAges } from '../../../src/replica/requests/request-ages.js';
import { Cancellation } from '../../../src/runtime/cancellation.js';
import { initialAuth } from '../../../src/state/auth/auth.js';
import { defaultSessionParameters, keptRequestLimits } from '../../../src/state/limits.js';
import { KeyValueStateMachine } from '../../../src/state/machine.js';
import { covers } from '../../../src/state/sessions/forgotten-starts.js';
import { applyNext } from '../../support/key-value-states.js';

const beginMs = Date.UTC(2030, 0);
const hourMs = 3_600_000;

describe('RequestAges', () => {
  it('dates the latest loss of ids, if an import follows a restore', async () => {
    const state = new KeyValueStateMachine({
      sessionParameters: defaultSessionParameters,
      initialStateVersion: 18,
    });
    state.beginCluster();
    let elapsedMs = 0;
    const ages = new RequestAges({
      state,
      log: { propose: ({ command }) => Promise.resolve(state.apply((state.applied ?? -1) + 1, [command])) },
      limits: keptRequestLimits,
      clock: { ...realClock, now: () => elapsedMs },
      majorityClock: {
        now: () => ({ earliestMs: beginMs + elapsedMs, latestMs: beginMs + elapsedMs }),
        agreedMs: () => beginMs + elapsedMs,
      },
      canPropose: () => true,
      closing: new Cancellation(),
    });
    elapsedMs += hourMs;
    const actions = [
      { kind: 'begin', compactRevision: 0 },
      { kind: 'finish', auth: initialAuth },
    ] as const;
    for (const [index, action] of actions.entries()) {
      const result = applyNext(state, { kind: 'import', run: 'run', number: index + 1, action });
      expect(result).to.deep.equal({ kind: 'administered' });
    }
    elapsedMs += hourMs;
    await ages.admit(beginMs + elapsedMs);
    const { forgotten } = state.requests.kept;
    expect([hourMs, elapsedMs].map((ms) => covers(forgotten, beginMs + ms))).to.deep.equal([true, false]);
  });
});
