import { Client, credentials } from '@grpc/grpc-js';
import { expect } from 'chai';
import { KVService } from '../../../gen/etcdserverpb/rpc.js';
import { KVServiceService } from '../../../gen/synod/kv/v1/kv.js';
import { CallError } from '../../../src/rpc/call-error.js';
import { unaryCall } from '../../../src/rpc/channel.js';
import { peerAddressOf } from '../../../src/server/addresses.js';
import { freePorts } from '../../support/free-ports.js';
import { rejection } from '../../support/rejection.js';
import { hangLimitFlags, runClient } from '../../support/run-client.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { killCommands, RunningCommand } from './command.js';
import { temporaryDirectory, type TemporaryDirectory } from './temporary-directory.js';

describe('a replica with a small heap, given long and repetitive requests', () => {
  let directory: TemporaryDirectory;
  let address: string;
  const run = (...words: string[]) => runClient([...words, ...hangLimitFlags, '--endpoints', address]);

  async function post(method: string, body: string): Promise<string> {
    const signal = AbortSignal.timeout(hangLimitMs);
    return (await fetch(`http://${address}/v3/kv/${method}`, { method: 'POST', body, signal })).text();
  }

  before(async () => {
    directory = await temporaryDirectory();
    const [port] = await freePorts(1);
    address = `127.0.0.1:${port}`;
    const replica = new RunningCommand(
      [
        'serve',
        '--id=1',
        `--peers=1=${peerAddressOf(address)}`,
        `--data-dir=${directory.path}/data`,
        '--quota-backend-bytes=4MiB',
      ],
      { NODE_OPTIONS: '--max-old-space-size=256' },
    );
    await replica.printed('stdout', /127\.0\.0\.1/);
    expect((await run('put', 'first', 'value')).exitCode).to.equal(0);
  });
  afterEach(async () => expect((await run('get', 'first')).stdout).to.equal('value\n'));
  after(async () => {
    await killCommands();
    await directory.remove();
  });

  it('refuses many empty items, below and above the limits of decoding', async () => {
    const channel = new Client(address, credentials.createInsecure());
    const refusalOf = async (path: string, item: number[], count: number): Promise<string> => {
      const method = {
        ...KVService.txn,
        path,
        requestSerialize: () => Buffer.alloc(item.length * count, Buffer.from(item)),
      };
      const calling = unaryCall(channel, method)(
        { compare: [], success: [], failure: [] },
        { timeoutMs: hangLimitMs },
      );
      return (await rejection(calling, CallError)).message;
    };
    const compares = (count: number) => post('txn', `{"compare":[${'{},'.repeat(count)}{}]}`);
    try {
      expect(await refusalOf(KVService.txn.path, [0x0a, 0], 249_000)).to.include('too many operations');
      expect(await refusalOf(KVService.txn.path, [0x0a, 0], 1_000_000)).to.include('250000 messages');
      expect(await refusalOf(KVServiceService.pipeline.path, [0x1a, 0], 1_000_000)).to.include(
        '250000 messages',
      );
      expect(await compares(249_000)).to.include('too many operations');
      expect(await compares(1_300_000)).to.include('500000 JSON values');
    } finally {
      channel.close();
    }
  });

  it('reaches the quota with keys of dots, and measures them', async () => {
    let response = '';
    for (let index = 0; index < 6; index += 1)
      response = await post(
        'put',
        JSON.stringify({ key: btoa(`/registry/${'.'.repeat(1_000_000 + index)}`) }),
      );
    expect(response).to.include('space exceeded');
    expect((await run('du')).stdout).to.include('/registry/');
  });
});
