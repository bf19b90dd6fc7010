import * as fc from 'fast-check';
import { incarnation, replicaId } from '../../src/replicated-log/ids.js';
import type { MemberCommand } from '../../src/replicated-log/membership.js';

const ids = fc.integer({ min: 1, max: 6 }).map(replicaId);
const someIds = fc.uniqueArray(ids, { maxLength: 2 });
const directories = fc.integer({ min: 1, max: 6 }).map((number) => incarnation(`disk-${number}`));
const addresses = fc.constantFrom('host:1', 'host:2');

/** Uses few ids, directories and epochs, so that commands often succeed. */
export const memberCommands: fc.Arbitrary<MemberCommand> = fc.oneof(
  // A replica that registers again.
  fc.record({ id: ids, address: addresses }).map(({ id, address }): MemberCommand => ({
    kind: 'register',
    id,
    directory: incarnation(`disk-${id}`),
    address,
    ...(id === 1 && { loneClusterId: address }),
    ...(address === 'host:2' && { listing: { name: `m${id}`, clientUrls: ['http://b:1', 'http://a:1'] } }),
  })),
  fc.record({
    kind: fc.constant('register'),
    id: fc.option(ids, { nil: undefined, freq: 1 }),
    directory: directories,
    address: addresses,
  }),
  fc.record({
    kind: fc.constant('change-members'),
    epoch: fc.nat({ max: 2 }),
    add: someIds,
    remove: someIds,
  }),
  fc.oneof(
    fc.record({
      kind: fc.constant('announce'),
      id: fc.option(ids, { nil: undefined, freq: 2 }),
      address: addresses,
      becomesVoter: fc.boolean(),
    }),
    fc.record({ kind: fc.constant('set-member-policy'), replaceAfterMs: fc.constantFrom(0, 60_000) }),
  ),
  fc.record({ kind: fc.constant('settle-members'), epoch: fc.nat({ max: 3 }) }),
);
