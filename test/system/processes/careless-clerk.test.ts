import { expect } from 'chai';
import { Clerk, ClerkError } from '../../../src/client/index.js';
import { rejection } from '../../support/rejection.js';
import { runCommand } from './command.js';
import { LoneReplica } from './lone-replica.js';

/** A value that only a caller without TypeScript can pass. */
const js = (value: unknown) => value as never;

describe('a program that was written without the manual, on a replica with default flags', () => {
  let replica: LoneReplica;
  let clerk: Clerk;
  const synod = async (...words: string[]) => {
    const { exit, stderr } = await runCommand([...words, '--endpoints', replica.address]);
    expect(exit, stderr).to.equal(0);
  };
  beforeEach(async () => {
    clerk = new Clerk({ endpoints: [replica.address] });
    await clerk.put('mine/1', 'kept');
  });
  afterEach(() => clerk.close());
  before(async () => (replica = await LoneReplica.start([], {})));
  after(() => replica.close());

  // It comes first, because a transaction lengthens the history in all state versions.
  it('can read what 10,000 small puts have replaced', async () => {
    const before = await clerk.entry('mine/1');
    await Promise.all(Array.from({ length: 10_000 }, (_, index) => clerk.put('mine/1', `${index}`)));
    expect((await clerk.entry('mine/1', { revision: Number(before?.revision) }))?.value).to.equal('kept');
  });

  const wipe = [{ delete: 'mine/1' }];
  const mistakes: Record<string, () => Promise<unknown>> = {
    '"compare" for "if"': () => clerk.transaction(js({ compare: [{ key: 'k', value: 'v' }], then: wipe })),
    '"end" for "to"': () => clerk.delete(js({ prefix: 'mine/', end: 'mine/0' })),
    'an undefined "to"': () => clerk.delete({ prefix: 'mine/', to: js(undefined) }),
    'an undefined "from"': () => clerk.delete({ prefix: 'mine/', from: js(undefined) }),
    'an empty "to"': () => clerk.delete({ from: 'mine/1', to: '' }),
    'an empty prefix': () => clerk.delete({ prefix: '' }),
    'an empty prefix in a step': () => clerk.transaction({ then: [{ delete: { prefix: '' } }] }),
    'an empty prefix in a namespace': () => clerk.namespace('mine/').delete({ prefix: '' }),
    'an undefined "if"': () => clerk.transaction({ if: js(undefined), then: wipe }),
    'an undefined value in a condition': () =>
      clerk.transaction({ if: [js({ key: 'mine/1', exists: true, value: undefined })], then: wipe }),
    'a lease in a condition': () =>
      clerk.transaction({ if: [js({ key: 'mine/1', exists: true, leaseId: '7' })], then: wipe }),
    '"lease" for "leaseId"': () => clerk.put('mine/1', 'new', js({ lease: '7' })),
    'an id in place of the options': () => clerk.put('mine/1', 'new', js('7')),
    'compareAndSet without the new value': () =>
      Reflect.apply(clerk.compareAndSet.bind(clerk), undefined, ['mine/1', 'kept']) as Promise<unknown>,
  };
  for (const [mistake, call] of Object.entries(mistakes))
    it(`changes nothing after ${mistake}`, async () => {
      expect(await rejection(call(), ClerkError)).to.include({ kind: 'invalid', outcome: 'not-executed' });
      expect(await clerk.find('mine/1')).to.equal('kept');
    });

  const writes: Record<string, (key: string) => Promise<unknown>> = {
    append: (key) => clerk.append(key, 'new'),
    putHash: (key) => clerk.putHash(key, 'new'),
    'a put of text': (key) => clerk.put(key, 'new'),
    'a put of bytes': (key) => clerk.put(key, Uint8Array.of(0xff)),
    'a put in a namespace': (key) => clerk.namespace(key.slice(0, 2)).put(key.slice(2), Uint8Array.of(1)),
    compareAndSet: (key) => clerk.compareAndSet(key, 'old', 'new'),
    update: (key) => clerk.update(key, () => 'new'),
    'synod put': (key) => synod('put', key, 'new'),
  };
  for (const [name, write] of Object.entries(writes))
    it(`loses a key with its lease after ${name}`, async () => {
      const lease = await clerk.lease(600);
      await clerk.put(name, 'old', { leaseId: lease.id });
      await write(name);
      expect(await clerk.entry(name)).to.include({ leaseId: lease.id, version: 2 });
      await lease.end();
      expect(await clerk.entry(name)).to.equal(undefined);
    });

  it('makes a key permanent on request', async () => {
    const lease = await clerk.lease(600);
    const keys = ['text', 'bytes', 'command'];
    for (const key of keys) await clerk.put(key, 'old', { leaseId: lease.id });
    await clerk.put('text', 'new', { leaseId: null });
    await clerk.put('bytes', Buffer.from('new'), { leaseId: null });
    await synod('put', 'command', 'new', '--lease', '0');
    await lease.end();
    for (const key of keys) expect(await clerk.find(key), key).to.equal('new');
  });
});
