import { expect } from 'chai';
import { readFileSync } from 'node:fs';
import type { EntryFields } from '../../src/client/store/requests.js';
import { Clerk, ClerkError } from '../../src/index.js';
import { forClient, forLoopback, TestAuthority } from '../support/certificates.js';
import { startLocalCluster, type LocalCluster } from '../support/local-cluster.js';
import { rejection, thrown } from '../support/rejection.js';

/** A value that only a caller without TypeScript can pass. */
const js = (value: unknown) => value as never;

describe('the arguments of a clerk', () => {
  const authority = new TestAuthority();
  let cluster: LocalCluster;
  let clerk: Clerk;
  before(async () => {
    cluster = await startLocalCluster(1);
    clerk = new Clerk({ endpoints: cluster.endpoints });
  });
  after(async () => {
    await clerk.close();
    await cluster.close();
    await authority.remove();
  });

  it('rejects fields that contradict each other', async () => {
    const conditions = [
      { exists: false, value: '' },
      { exists: false, revision: 3 },
      { exists: true, version: 0 },
      { exists: true, operator: '!=' },
    ];
    const transactions = [
      ...conditions.map((fields) => ({ if: [js({ key: 'k', ...fields })], then: [] })),
      { then: [{ put: 'k', value: '', delete: 'other' }] },
      { then: [{ delete: { prefix: 'k', to: '' } }] },
    ];
    for (const transaction of transactions)
      expect(await rejection(clerk.transaction(transaction), ClerkError)).to.include({ kind: 'invalid' });
  });

  const wrongCalls: [string, (closed: Clerk) => Promise<unknown>][] = [
    ['keys.prefix', (closed) => closed.delete(js({ prefix: undefined }))],
    ['keys', (closed) => closed.delete(js({}))],
    ['keys.to', (closed) => closed.watch(js({ from: 'a' }))],
    ['options.fromRevision', (closed) => closed.watch('k', { fromRevision: 1.5 })],
    ['options.pageSize', async (closed) => closed.list('k', { pageSize: NaN }).next()],
    ['transaction.if[0]', (closed) => closed.transaction({ if: [js({ key: 'k', equals: 'v' })], then: [] })],
    ['transaction.then', (closed) => closed.transaction(js({}))],
    ['transaction.else[0].value', (closed) => closed.transaction({ then: [], else: [js({ put: 'k' })] })],
    ['expected', (closed) => closed.compareAndSet('k', js(null), 'v')],
    ['options.leaseId', (closed) => closed.put('k', 'v', { leaseId: js({ id: '1' }) })],
    ['options.leaseId', (closed) => closed.put('k', 'v', { leaseId: '' })],
    ['limits', (closed) => closed.get('k', js(5000))],
    ['limits', (closed) => closed.get('k', js(AbortSignal.abort()))],
    ['limits.timeoutMs', (closed) => closed.get('k', { timeoutMs: js('100') })],
    ['limits.signal', (closed) => closed.append('k', 'v', { signal: js(new AbortController()) })],
    ['ttlSeconds', (closed) => closed.lease(0.5)],
    ['id', (closed) => closed.leases.revoke('9'.repeat(20))],
    ['name', (closed) => closed.lock(js(undefined))],
    ['value', (closed) => closed.elect('e', js(7))],
  ];
  for (const [name, call] of wrongCalls) {
    it(`names a wrong ${name} before any attempt`, async () => {
      const closed = new Clerk({ endpoints: cluster.endpoints });
      await closed.close();
      const error = await rejection(call(closed), ClerkError);
      expect(error).to.include({ kind: 'invalid', outcome: 'not-executed' });
      expect(error.message).to.include(`${name} must be`);
    });
  }

  it('rejects a lease id that is undefined, but takes an entry without a lease', async () => {
    const { id } = js(await clerk.leases.grant(600)) as { id: string };
    const step = { put: 'worker', value: '', leaseId: id };
    const calls = [
      () => clerk.put('worker', '', { leaseId: id }),
      () => clerk.namespace('work').put('er', Uint8Array.of(1), { leaseId: id }),
      () => clerk.transaction({ then: [step] }),
      () => clerk.transaction({ if: [{ key: 'worker', exists: true }], then: [], else: [step] }),
    ];
    for (const call of calls) {
      const error = await rejection(call(), ClerkError);
      expect(error.message).to.include('leaseId is undefined').and.include('leases.grant');
    }
    expect(await clerk.entry('worker')).to.equal(undefined);

    await clerk.put('source', 'v');
    const entry = (await clerk.entry('source'))!;
    const fields = structuredClone<object>(entry);
    await clerk.put('copy', 'v', entry);
    await clerk.put('copy', 'v', fields);
    await clerk.transaction({ then: [{ ...fields, put: 'copy', value: 'v' }] });
    await clerk.transaction({ then: [{ put: 'copy', value: 'v', leaseId: entry.leaseId ?? null }] });
    expect(await clerk.entry('copy')).to.include({ version: 4 });
  });

  const releasedCalls: Record<string, () => Promise<unknown>> = {
    'a number as the name of a lock': async () => (await clerk.lock(js(42))).release(),
    'a number as the name for its holder': () => clerk.holder(js(42)),
    'null as the signal of a lock': async () => (await clerk.lock('l', { signal: js(null) })).release(),
    'an election without a value': async () => (await clerk.elect('e', js(undefined), js(null))).release(),
    'null as a lease': () => clerk.put('k', 'v', { leaseId: js(null) }),
    'an ArrayBuffer': () => clerk.compareAndSet('buffer', undefined, js(new ArrayBuffer(1))),
    'a number as a flag': () => clerk.transaction({ if: [{ key: 'k', exists: js(1) }], then: [] }),
    'a list without a limit': () => clerk.list('k', { keysOnly: js(null), limit: Infinity }).next(),
    'null as a token': () => new Clerk({ endpoints: cluster.endpoints, token: js(null) }).close(),
  };
  for (const [name, call] of Object.entries(releasedCalls)) it(`accepts ${name}, as releases did`, call);

  it('gives subclasses its retry loop, as releases did', () => {
    expect(clerk).to.have.property('retryLoop');
  });

  it('names a wrong value of a lock', async () => {
    const lock = await clerk.lock('valued');
    const error = await rejection(lock.update(js(5), { timeoutMs: 100 }), ClerkError);
    expect(error.message).to.include('value must be');
  });

  it('names a wrong option of the constructor, and never shows a key', () => {
    const { ca } = authority;
    const { cert } = authority.issue('one', forClient).identity;
    const key = readFileSync(authority.issue('other', forClient).identity.key, 'utf8');
    const [address] = cluster.endpoints;
    const cases: [object, RegExp][] = [
      [{ tls: { ca: `${ca}.missing` } }, /^tls.ca: cannot be read: ENOENT/],
      [{ tls: { ca, cert, key } }, /^tls.key: does not match the certificate in tls.cert$/],
      [{ timeout: 1 }, /^options.timeout is unknown/],
      [{ tls: { ca, certificate: cert } }, /^options.tls.certificate is unknown/],
      [{ tls: true }, /^options.tls must be/],
      [{ endpoints: address }, /^options.endpoints must be an array/],
      [{ attemptTimeoutMs: NaN }, /^options.attemptTimeoutMs must be/],
      [{ endpoints: [`https://${address}`] }, /requires the option tls/],
      [{ endpoints: [`http://${address}`], tls: { ca } }, /is not encrypted/],
    ];
    for (const [options, message] of cases)
      expect(
        thrown(() => new Clerk({ endpoints: cluster.endpoints, ...options }), RangeError).message,
      ).to.match(message);
  });

  it('names an unknown field at any depth', async () => {
    const lease = await clerk.lease(600);
    const inner = clerk.namespace('inner/');
    const calls: Record<string, () => Promise<unknown>> = {
      'options.leaseID': () => clerk.put('k', 'v', js({ leaseID: '1' })),
      'options.id': () => clerk.put('k', 'v', js(lease)),
      'limits.timeout': () => inner.get('k', js({ timeout: 1 })),
      'limits.deadline': () => clerk.leases.list(js({ deadline: 1 })),
      'options.revision': () => inner.watch('k', js({ revision: 1 })),
      'options.ttl': () => inner.lock('l', js({ ttl: 1 })),
      'keys.end': () => inner.count(js({ prefix: 'a', end: undefined })),
      'transaction.else[0].delete.end': () =>
        inner.transaction({ then: [], else: [js({ delete: { prefix: 'a', end: 'b' } })] }),
      'transaction.if[0].op': () =>
        inner.transaction({ if: [js({ key: 'k', version: 1, op: '<' })], then: [] }),
      'transaction.then[0].ignoreLease': () =>
        clerk.transaction({ then: [js({ put: 'k', value: '', ignoreLease: true })] }),
    };
    for (const [name, call] of Object.entries(calls))
      expect((await rejection(call(), ClerkError)).message).to.include(`${name} is unknown`);
  });

  it('accepts its own results, and copies of them', async () => {
    const lease = await clerk.lease(600);
    const written = await clerk.transaction({ then: [{ put: 'own', value: 'first', leaseId: lease.id }] });
    const entry = (await clerk.entry('own', written))!;
    const copy: EntryFields = structuredClone(entry);
    const then = [{ ...copy, put: 'own', value: 'second' }];
    expect(await clerk.transaction({ if: [entry, copy], then })).to.include({ succeeded: true });
    expect(await clerk.transaction({ if: [copy], then })).to.include({ succeeded: false });
    await clerk.put('own/beside', 'v', entry);
    expect((await clerk.leases.find(lease.id)).keys).to.have.members(['own', 'own/beside']);
    const changes = await clerk.watch('own');
    await lease.end();
    for await (const change of changes) {
      expect(await clerk.count('own', js(change))).to.equal(0);
      break;
    }
  });

  it('takes the limits of a list of leases as its only argument', async () => {
    const error = await rejection(clerk.leases.list(js({ signal: AbortSignal.abort() })), ClerkError);
    expect(error.kind).to.equal('aborted');
  });

  it('puts text and bytes with a lease', async () => {
    const lease = await clerk.lease(600);
    await clerk.put('leased/text', 'v', { leaseId: lease.id });
    await clerk.put('leased/bytes', Uint8Array.of(0xff), { leaseId: lease.id });
    expect((await clerk.leases.find(lease.id)).keys).to.have.members(['leased/text', 'leased/bytes']);
    await lease.end();
  });

  it('accepts a URL with http', async () => {
    const other = new Clerk({ endpoints: [`http://${cluster.endpoints[0]}/`] });
    await other.put('k', 'v').finally(() => other.close());
  });

  it('accepts PEM text and a URL with https', async () => {
    const secure = await startLocalCluster(1, { tls: authority.issue('server', forLoopback).identity });
    try {
      const tls = { ca: readFileSync(authority.ca, 'utf8') };
      const other = new Clerk({ endpoints: [`https://${secure.endpoints[0]}`], tls });
      await other.put('k', 'v').finally(() => other.close());
    } finally {
      await secure.close();
    }
  });
});
