import { expect } from 'chai';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { RunningCommand } from '../../processes/command.js';
import { temporaryDirectory, type TemporaryDirectory } from '../../processes/temporary-directory.js';
import { etcdMembers, type EtcdMembers } from '../../support/etcd-members.js';
import { freePorts } from '../../support/free-ports.js';
import { stopProcesses } from '../../support/process.js';
import { kubeadm, startApiServer } from './control-plane.js';

const configMaps = '/api/v1/namespaces/default/configmaps';
const nodes = [0, 1, 2];

describe('three API servers under writes', function () {
  this.timeout(600_000);
  let directory: TemporaryDirectory;
  let etcd: EtcdMembers;
  let synod: EtcdMembers;
  let relays: string[];
  let writers: Promise<void>[] = [];
  let isOver = false;
  const servers: Awaited<ReturnType<typeof startApiServer>>[] = [];
  /** The resource version of each object whose creation was acknowledged. */
  const created = new Map<string, string>();
  const pauses = nodes.map(() => ({ lastMs: 0, longestMs: 0 }));
  const pki = (name: string) => join(directory.path, 'pki', name);

  async function startServer(node: number, url: string) {
    const client = pki('apiserver-etcd-client');
    const flags = [`--etcd-servers=${url}`, `--etcd-cafile=${pki('etcd/ca.crt')}`];
    flags.push(`--etcd-certfile=${client}.crt`, `--etcd-keyfile=${client}.key`);
    servers[node] = await startApiServer(directory.path, flags, 6443 + node);
  }

  async function write(node: number) {
    for (let count = 0; !isOver; count += 1) {
      const name = `map-${node}-${count}`;
      const response = await servers[node]!.call('POST', configMaps, { metadata: { name } }).catch(
        () => undefined,
      );
      if (response !== undefined) {
        created.set(
          name,
          (JSON.parse(response) as { metadata: { resourceVersion: string } }).metadata.resourceVersion,
        );
        const pause = pauses[node]!;
        pause.longestMs = Math.max(pause.longestMs, performance.now() - pause.lastMs);
        pause.lastMs = performance.now();
      }
      await sleep(50);
    }
  }

  async function expectAllWrites(step: string) {
    const sinceMs = performance.now();
    for (const [node, { daemon, call }] of servers.entries()) {
      await daemon.until('a write succeeds', () => pauses[node]!.lastMs > sinceMs);
      const expected = new Map(created);
      const { items } = JSON.parse(await call('GET', configMaps)) as {
        items: { metadata: { name: string; resourceVersion: string } }[];
      };
      const found = new Map(items.map(({ metadata }) => [metadata.name, metadata.resourceVersion]));
      expect([...expected].filter(([name, version]) => found.get(name) !== version)).to.deep.equal([]);
    }
    const longestMs = Math.round(Math.max(...pauses.map((pause) => pause.longestMs)));
    console.log(`    ${step}: ${created.size} writes so far, longest pause ${longestMs} ms`);
    for (const pause of pauses) pause.longestMs = 0;
  }

  function command(line: string, side: string) {
    const files = { ca: 'ca.crt', cert: 'healthcheck-client.crt', key: 'healthcheck-client.key' };
    const tls = Object.entries(files).flatMap(([flag, file]) =>
      [`--${side}-${flag}`, `--${flag}`].map((name) => `${name}=${pki(`etcd/${file}`)}`),
    );
    const urls = etcd.tlsAddresses.map((address) => `https://${address}`).join();
    return new RunningCommand([
      ...line.split(' '),
      `--${side}=${urls}`,
      `--endpoints=${synod.tlsAddresses.join()}`,
      ...tls,
    ]);
  }

  before(async () => {
    directory = await temporaryDirectory();
    await kubeadm(directory.path);
    const flags = [`--cert-file=${pki('etcd/server.crt')}`, `--key-file=${pki('etcd/server.key')}`];
    flags.push(`--trusted-ca-file=${pki('etcd/ca.crt')}`, '--client-cert-auth', '--election-timeout=1000');
    relays = (await freePorts(3)).map((port) => `https://127.0.0.1:${port}`);
    etcd = await etcdMembers('etcd', join(directory.path, 'etcd'), 3, flags, { hasTls: true });
    synod = await etcdMembers('synod', join(directory.path, 'synod'), 3, flags, {
      hasTls: true,
      flagsOf: (node) => [`--relay-listen=${relays[node]}`, `--relay-to=https://${etcd.tlsAddresses[node]}`],
    });
    await etcd.start();
    for (const node of nodes) await startServer(node, `https://${etcd.tlsAddresses[node]}`);
    for (const pause of pauses) pause.lastMs = performance.now();
    writers = nodes.map(write);
  });
  after(async () => {
    isOver = true;
    await stopProcesses();
    await Promise.all([...writers, directory.remove()]);
  });

  it('move to Synod one at a time after a trial, and lose no write', async () => {
    await synod.start();
    const trial = command('migrate --follow', 'from');
    await trial.printed('stderr', /proven/);
    for (const node of nodes) {
      await servers[node]!.daemon.stop();
      await startServer(node, relays[node]!);
    }
    await expectAllWrites('restarts of the API servers');
    const move = command('migrate --fence', 'from');
    move.write('\n');
    await move.printed('stderr', /Synod is open/);
    expect(move.stderr).not.to.include('downloading');
    await etcd.stop();
    for (const ended of [command('migrate --confirm', 'from'), move, trial])
      expect((await ended.exited).exit, ended.output).to.equal(0);
    await expectAllWrites('move');
  });

  it('move back to etcd, and lose no write', async () => {
    const file = join(directory.path, 'back.db');
    const back = command(`migrate-back --snapshot ${file}`, 'to');
    await back.printed('stderr', /Synod is frozen/);
    rmSync(join(directory.path, 'etcd'), { recursive: true });
    await etcd.restore(file);
    await etcd.start();
    expect((await back.exited).exit, back.output).to.equal(0);
    await expectAllWrites('way back');
  });
});
