import { expect } from 'chai';
import { ClerkError } from '../../../src/client/errors.js';
import type { Request, Result } from '../../../src/state/operation.js';
import { coversEarlierCopies, decodeResult, encodeResult } from '../../../src/state/codec/result-wire.js';
import { clientId } from '../../../src/state/operation.js';
import { CallError } from '../../../src/rpc/call-error.js';
import { rejection } from '../../support/rejection.js';
import { InMemoryCluster } from './in-memory-cluster.js';
import { execute as executeAt } from '../../support/execute.js';

const never = () => new AbortController().signal;
const put = (value: string): Request => ({
  kind: 'operation',
  operation: { kind: 'append', key: 'k', value },
  session: undefined,
});
const get: Request = { kind: 'operation', operation: { kind: 'get', key: 'k' }, session: undefined };

describe('requests at a server that is not the primary', () => {
  let cluster: InMemoryCluster;

  beforeEach(async () => {
    cluster = new InMemoryCluster(3);
    await cluster.until(() => cluster.viewServer.state.isBackupReady, 5000);
    await cluster.advance(200);
  });
  afterEach(() => {
    expect(cluster.failures).to.deep.equal([]);
    cluster.close();
  });

  const finish = async <Value>(call: Promise<Value>, limitMs = 10_000): Promise<Value> => {
    let isOver = false;
    const end = () => void (isOver = true);
    call.then(end, end);
    await cluster.until(() => isOver, limitMs);
    return call;
  };
  const execute = (index: number, request: Request): Promise<Result> =>
    executeAt(cluster.server(cluster.addresses[index]!), request, never());

  it('are executed by the primary', async () => {
    for (const server of [0, 1, 2]) {
      await finish(execute(server, put(String(server))));
      for (const reader of [0, 1, 2]) {
        const result = await finish(execute(reader, get));
        expect(result).to.include({ kind: 'get', value: '012'.slice(0, server + 1) });
      }
    }
    const leaders = cluster.addresses.map((address) => cluster.server(address).leaderAddress);
    expect(leaders).to.deep.equal([undefined, cluster.addresses[0], cluster.addresses[0]]);
  });

  it('survive a change of the primary, and execute once', async () => {
    await finish(Promise.all([1, 2].map((server) => execute(server, put('')))));
    for (let round = 0; round < 10; round += 1) {
      // The replies are lost, so the servers do not know whether the primary has executed the writes.
      if (round === 3)
        for (const to of [1, 2]) cluster.disconnect(cluster.addresses[0]!, cluster.addresses[to]!);
      const calls = Promise.all([1, 2].map((server) => execute(server, put(`${server}`))));
      if (round === 3) {
        await cluster.advance(1500);
        cluster.crash(cluster.addresses[0]!);
      }
      await finish(calls, 20_000);
    }
    const result = await finish(execute(1, get));
    const value = result.kind === 'get' ? result.value : '';
    expect(Array.from(value).sort().join('')).to.equal('1'.repeat(10) + '2'.repeat(10));
  });

  it('are refused with the reason in a dead end', async () => {
    const [first, second, third] = cluster.addresses;
    for (const address of [first, second]) cluster.crash(address!);
    await cluster.until(() => cluster.server(third!).status().trouble !== '', 10_000);
    const error = await finish(rejection(execute(2, get), CallError));
    expect(error).to.include({ reason: 'NOT_PROPOSED' });
    expect(error.message).to.include('the only servers with the data');
    expect((await finish(rejection(cluster.clerk().get('k', { timeoutMs: 500 }), ClerkError))).kind).to.equal(
      'timed-out',
    );
  });
});

describe('the results of commands between servers', () => {
  const results: readonly Result[] = [
    { kind: 'get', value: 'é', found: true },
    { kind: 'put' },
    { kind: 'append' },
    { kind: 'put-hash', previousValue: 'x' },
    { kind: 'session-opened', clientId: clientId(7) },
    { kind: 'session-closed' },
    { kind: 'refused', refusal: 'value-limit', detail: 'too long' },
    { kind: 'refused', refusal: 'expired', detail: 'ended' },
  ];

  it('survive a round trip', () => {
    for (const result of results) expect(decodeResult(encodeResult(result))).to.deep.equal(result);
    expect(() => decodeResult(Buffer.alloc(0))).to.throw('kind');
  });

  it('do not answer for earlier copies if the session has ended', () => {
    expect(results.filter((result) => !coversEarlierCopies(result))).to.deep.equal([results.at(-1)]);
  });
});
