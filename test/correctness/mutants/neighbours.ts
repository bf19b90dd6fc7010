import type { Mutant } from './mutant.js';

/** Returns a maker of mutants that break one rule, and that one test file detects. */
const breaking =
  (rule: string, detectedBy: string) =>
  (name: string, file: string, find: string, replace: string): Mutant => ({
    name,
    rule,
    engine: 'omnipaxos',
    detectedBy,
    edits: [{ file, find, replace }],
  });

const ofRenewals = breaking(
  'A lease lasts while a renewal waits at a replica with a majority, and for one TTL after its commit',
  'sim/timing/pending-renewals',
);
const ofFloods = breaking('A renewal does not wait behind a flood of writes', 'sim/timing/flooded-leases');
const ofExpiry = breaking('A lease that is not renewed expires, also under a flood', 'replica/leases/expiry');
const ofWatches = breaking('The watches of a stream take turns', 'api/etcd/watch-turns');
const ofOwners = breaking(
  'R8: no user ends the sessions or request ids of a user that holds fewer',
  'state/sessions/owners',
);

/** Mutants of the rules by which one client cannot hurt the leases, watches and sessions of another. */
export const neighbourMutants: readonly Mutant[] = [
  ofRenewals('pending-renewal-ignored', 'replica/leases/expiry.js', 'pending.has(id)', 'false'),
  ofRenewals(
    'renewal-query-not-forwarded',
    'replica/leases/pending-renewals.js',
    'body.forwardTo.includes(peer)',
    'false',
  ),
  ofRenewals('renewal-pending-forever', 'replica/leases/renewals.js', 'this.#countPending(id, -1);', ''),
  ofRenewals(
    'renewal-acknowledged-early',
    'replica/leases/renewals.js',
    '(await batch.renewed).has(id)',
    'true',
  ),
  ofFloods(
    'renewal-queued-with-writes',
    'replica/requests/frontend.js',
    '? this.queue.renewals',
    '? this.queue.writes',
  ),
  ofFloods(
    'flood-admitted-to-the-log',
    'replica/queue/request-queue.js',
    'new Window(leastWritesCost, leader)',
    '{ limit: Infinity }',
  ),
  ofExpiry('slow-probe-taken-for-outage', 'replica/leases/expiry.js', 'this.#leaseClock.onApplied();', ''),
  ofWatches('short-event-waits-for-history', 'api/etcd/watch.js', 'lightShare = 1 / 16', 'lightShare = 0'),
  ofWatches('watch-keeps-its-turn', 'api/etcd/watch-turns.js', 'this.#served.add(watch);', ''),
  ofOwners('session-open-to-all-users', 'state/auth/owner.js', 'client === owner', 'true'),
  ofOwners('oldest-of-any-user-evicted', 'state/sessions/shares.js', 'this.#shares.size === 1', 'true'),
];
