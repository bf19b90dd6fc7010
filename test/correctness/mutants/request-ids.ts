import type { Mutant } from './mutant.js';

const breaking =
  (rule: string, detectedBy?: string) =>
  (name: string, file: string, find: string, replace: string): Mutant => ({
    name,
    rule,
    engine: 'omnipaxos',
    ...(detectedBy !== undefined && { detectedBy }),
    edits: [{ file: `${file}.js`, find, replace }],
  });

const never = 'R8: a call that states its start never runs again';
const minute = 'R8: a request id is remembered for a minute';
const simulated = breaking(never);
const directed = breaking(never, 'sim/late-attempts');
const correctStart =
  'R8: no flood and no minority of the clocks gets a new call with a correct start refused';
const wrongClocks = breaking(correctStart, 'sim/wrong-clocks');
const kept = 'state/sessions/kept-requests';
const ages = 'replica/requests/request-ages';

export const requestIdMutants: readonly Mutant[] = [
  simulated('start-forgotten-with-its-id', kept, 'this.addForgotten(starts);', ''),
  simulated('late-attempt-runs', 'state/writes/apply', 'isNew && isExpired(state, startMs)', 'false'),
  simulated(
    'gap-closed-without-its-start',
    'state/sessions/forgotten-starts',
    '(periods.pop() ?? step).fromMs',
    '(periods.pop(), step).fromMs',
  ),
  directed(
    'forgotten-starts-stay',
    'state/shards/pieces',
    'requests.kept.addForgotten(piece.forgotten);',
    ';',
  ),
  directed('id-from-before-shards-stays', 'state/shards/pieces', "key === '' ||", ''),
  directed(
    'restore-trusts-its-ids',
    'state/machine',
    'this.#state.requests.kept.addForgotten([undatedLoss]);',
    '',
  ),
  breaking(minute, 'sim/late-attempts')(
    'young-id-forgotten',
    ages,
    '>= limits.ageMs)',
    '>= limits.ageMs / 2)',
  ),
  breaking(minute, 'state/sessions/kept-requests')(
    'id-alone-makes-room',
    kept,
    'this.#full[0]?.isTimed !== true',
    'false',
  ),
  wrongClocks('write-displaces-ids', 'state/writes/apply', 'version.forgetsByCommand', 'false'),
  wrongClocks('flood-displaces-recent-ids', ages, '>= 2 * limits.aheadMs)', '>= 0)'),
  wrongClocks('early-starts-take-all-room', ages, 'throw tooEarly();', ';'),
  wrongClocks('ids-alone-take-all-room', kept, 'isTimed ? timedShareOfFree : shareOfFree', 'shareOfFree'),
  wrongClocks('fastest-clock-admits', 'replica/majority-clock', '.at(-majority)', '.at(-1)'),
  wrongClocks(
    'disputed-time-dates-a-loss',
    'replica/majority-clock',
    'span !== undefined && this.#isAgreed(span)',
    'span',
  ),
  breaking(minute, 'sim/late-attempts')('flood-displaces-id-alone', ages, 'kept.timedThrough', 'Infinity'),
];
