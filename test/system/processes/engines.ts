import { seed } from '../../support/run-settings.js';

/** For a test whose rules the simulator checks with both voting engines. The seed selects one, also in the full form. */
export const engineOfRun = seed % 2 === 0 ? 'omnipaxos' : 'paxos';

export const otherEngine = engineOfRun === 'paxos' ? 'omnipaxos' : 'paxos';
