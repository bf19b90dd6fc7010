import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { readdir } from 'node:fs/promises';
import { expect } from 'chai';
import { peerAddressOf } from '../../../src/server/addresses.js';
import { EtcdClient, failure, put, range } from '../../api/etcd/etcd-client.js';
import { commandPath } from '../processes/command.js';
import { temporaryDirectory, type TemporaryDirectory } from '../processes/temporary-directory.js';
import { freePorts } from '../../support/free-ports.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';

const addressLimitBytes = 32 * 2 ** 30;
const limited = ['prlimit', `--as=${addressLimitBytes}`, process.execPath];
const preloading = (code: string) => [
  process.execPath,
  `--import=data:text/javascript,${encodeURIComponent(code)}`,
];

describe('a replica on a system that limits its state file', () => {
  let directory: TemporaryDirectory;
  let address: string;
  let child: ChildProcess;
  let exited: Promise<unknown>;
  let client: EtcdClient;
  let log: string;

  const waitFor = (what: string, isDone: () => Promise<boolean>) =>
    until(what, hangLimitMs, async () => {
      if ((child.exitCode ?? child.signalCode) !== null) throw new Error(`the replica has exited: ${log}`);
      return (await isDone()) || undefined;
    });

  async function start([program, ...words]: string[], flags: string[] = []) {
    const place = ['--id', '1', '--peers', `1=${peerAddressOf(address)}`, '--data-dir', directory.path];
    child = spawn(program!, [
      ...words,
      commandPath,
      'serve',
      ...place,
      '--state-memory-bytes=1MiB',
      ...flags,
    ]);
    exited = once(child, 'close');
    log = '';
    child.stderr!.on('data', (chunk: Buffer) => (log += String(chunk)));
    await Promise.race([once(child.stdout!, 'data'), exited]);
    client = new EtcdClient(address);
    await waitFor('the quota is set', () =>
      client.status({}).then(
        ({ dbSizeQuota }) => dbSizeQuota > 0n,
        () => false,
      ),
    );
    await waitFor('it serves', async () => (await failure(client.range(range('any')))) === 'no error');
  }

  async function stop() {
    client.close();
    child.kill('SIGKILL');
    await exited;
  }

  async function fill() {
    for (let number = 0; number < 30; number += 1)
      await client.put(put(`key ${number}`, 'x'.repeat(100_000)));
  }

  const keyCount = async () => (await client.range(range('key', 'kez'))).count;
  const stateFiles = async () => (await readdir(directory.path)).filter((name) => name.startsWith('state-'));

  beforeEach(async () => {
    directory = await temporaryDirectory();
    address = `127.0.0.1:${(await freePorts(1))[0]}`;
  });
  afterEach(async () => {
    await stop();
    await directory.remove();
  });

  it('fits its maps and its default quota into the address space, and warns of a quota that does not fit', async () => {
    await start(limited);
    await fill();
    await waitFor('the state moves', () => Promise.resolve(log.includes('state-file-created')));
    await client.defragment({});
    expect(Number((await client.status({})).dbSizeQuota)).to.be.below(addressLimitBytes / 5);
    expect(log).not.to.include('address-space-low');
    await stop();
    await start(limited, [`--quota-backend-bytes=${addressLimitBytes}`]);
    await client.defragment({});
    expect(await keyCount()).to.equal(30n);
    expect(log).to.include('address-space-low');
  });

  const obstacles = {
    GLIBC_2: 'process.dlopen = () => { throw new Error("version GLIBC_2.34 not found"); };',
    EAGAIN: `
      import threads from 'node:worker_threads';
      import { syncBuiltinESMExports } from 'node:module';
      threads.Worker = class { constructor() { throw new Error('EAGAIN'); } };
      syncBuiltinESMExports();`,
  };
  for (const [reason, code] of Object.entries(obstacles)) {
    it(`notices ${reason} at its start, and keeps the state in memory`, async () => {
      await start(preloading(code));
      expect(log).to.match(new RegExp(`state-file-unsupported.*${reason}`));
      await fill();
      await client.defragment({});
      expect([await keyCount(), await stateFiles()]).to.deep.equal([30n, []]);
    });
  }
});
