import { expect } from 'chai';
import { ApplyOrder } from '../../../src/sim/monitors/apply-order.js';
import { encodeCommand } from '../../../src/state/parts/command.js';
import { clientId, type Result, type WriteOperation } from '../../../src/state/operation.js';
import { putCommand, session } from '../../support/commands.js';

const write = (value: string): WriteOperation => ({ kind: 'put', key: 'k', value });
const command = (operation: WriteOperation): Uint8Array =>
  encodeCommand({
    kind: 'write',
    session: { clientId: clientId(1), sequence: 1, acknowledgedThrough: 0 },
    operation,
  });
const [one, two, three] = [write('1'), write('2'), write('3')];
const ran: Result = { kind: 'put' };
const refused: Result = { kind: 'refused', refusal: 'expired', detail: 'session 1 has ended' };

/** Sorts the writes by their position and omits those that were not applied. */
const inOrder = (
  { witnessOrder }: ApplyOrder,
  writes: readonly WriteOperation[],
): readonly WriteOperation[] =>
  writes
    .filter((operation) => witnessOrder(operation) !== undefined)
    .sort((first, second) => (witnessOrder(first) ?? 0) - (witnessOrder(second) ?? 0));

describe('the apply order of simulated servers', () => {
  it('follows the slots, then the commands of a slot, independent of which server applied first', () => {
    const order = new ApplyOrder();
    order.observe(4, [command(three)], [ran]);
    const opened = encodeCommand({ kind: 'open-session', idOffset: 0 });
    const answers: Result[] = [ran, { kind: 'session-opened', clientId: clientId(2) }, ran];
    order.observe(3, [command(two), opened, command(one)], answers);
    order.observe(4, [command(three)], [ran]);
    expect(inOrder(order, [one, two, three])).to.deep.equal([two, one, three]);
  });

  it('excludes writes that were not applied', () => {
    const { witnessOrder } = new ApplyOrder();
    expect(witnessOrder(one)).to.equal(undefined);
  });

  it('uses the first position of a duplicated write', () => {
    const order = new ApplyOrder();
    order.observe(0, [command(one)], [ran]);
    order.observe(1, [command(two), command(one)], [ran, ran]);
    expect(inOrder(order, [two, one])).to.deep.equal([one, two]);
  });

  it('uses the position at which a previously refused write was executed', () => {
    const order = new ApplyOrder();
    order.observe(0, [command(one), command(three)], [refused, refused]);
    order.observe(1, [command(two), command(one)], [ran, ran]);
    expect(inOrder(order, [one, two, three])).to.deep.equal([two, one]);
  });

  it('excludes a write that another server replaced', () => {
    const order = new ApplyOrder();
    order.observe(0, [command(one)], [ran]);
    order.observe(0, [command(two)], [ran]);
    order.observe(1, [command(three)], [ran]);
    expect(inOrder(order, [one, two, three])).to.deep.equal([two, three]);
  });

  it('includes the etcd Puts that the store has not rejected', () => {
    const order = new ApplyOrder();
    const values = ['rejected', 'stored'];
    order.observe(
      0,
      values.map((value) => encodeCommand(putCommand(session(1, 1), '\xc3\xa9', value))),
      [
        { kind: 'stored', outcome: 'no-space' },
        { kind: 'stored', outcome: { revision: 2, changes: 1, succeeded: [true] } },
      ],
    );
    expect(values.map((value) => order.witnessOrder({ kind: 'put', key: 'é', value }))).to.deep.equal([
      undefined,
      0,
    ]);
  });
});
