import { expect } from 'chai';
import { createSocket, type Socket } from 'node:dgram';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { commandPath } from '../processes/command.js';
import { runProgram } from '../../support/etcd-members.js';
import { itWhenExhaustive } from '../../support/exhaustive.js';
import { routedReplicas, type RoutedReplicas } from './routed-replicas.js';
import { run } from './run.js';

/** The response to a DNS query for `replicaN.test`. Only queries for IPv4 have results. */
function responseTo(query: Buffer, addressesOf: (host: number) => string[]): Buffer {
  const nameEnd = query.indexOf(0, 12) + 1;
  const host = Number(/replica(\d)/.exec(query.toString('latin1'))?.[1]);
  const addresses = query.readUInt16BE(nameEnd) === 1 ? addressesOf(host) : [];
  return Buffer.from([
    ...[query[0]!, query[1]!, 0x81, 0x80, 0, 1, 0, addresses.length, 0, 0, 0, 0],
    ...query.subarray(12, nameEnd + 4),
    ...addresses.flatMap((address) => [
      0xc0,
      12,
      0,
      1,
      0,
      1,
      0,
      0,
      0,
      0,
      0,
      4,
      ...address.split('.').map(Number),
    ]),
  ]);
}

/** Runs in network and mount namespaces of its own. */
describe('replicas with host names', () => {
  let cluster: RoutedReplicas;
  let server: Socket;
  afterEach(async () => {
    server.removeAllListeners().close();
    run('umount', '/etc/resolv.conf');
    await cluster.remove();
  });

  async function restartTwo(delayMs: number, hasDeadServer: boolean) {
    cluster = await routedReplicas([], (host) => `replica${host}.test`);
    const { network, directory, processes } = cluster;
    const [own, dead] = [network.address(0), network.address(9)];
    network.isolate(9);
    let queries = 0;
    const socket = (server = createSocket('udp4').bind(53, own));
    socket.on('message', (query, { port, address }) => {
      queries += 1;
      // The first address drops packets, and the second refuses connections.
      const response = responseTo(query, (host) => [dead, own, network.address(host)]);
      setTimeout(() => socket.listenerCount('message') > 0 && socket.send(response, port, address), delayMs);
    });
    const configuration = join(directory, 'resolv.conf');
    writeFileSync(
      configuration,
      (hasDeadServer ? [dead, own] : [own]).map((address) => `nameserver ${address}\n`).join(''),
    );
    run('mount', '--bind', configuration, '/etc/resolv.conf');
    const startMs = performance.now();
    await cluster.start();
    for (const host of [1, 2]) await processes.get(host)!.stop();
    await sleep(1000);
    await cluster.start([1, 2]);
    await runProgram([
      process.execPath,
      commandPath,
      'put',
      'key',
      'value',
      '--endpoints=replica3.test:7101',
      '--timeout=60s',
    ]);
    // Each of three replicas has two names, and a lookup has up to two queries.
    expect(queries).to.be.within(6, (12 * (performance.now() - startMs)) / 1000);
  }

  it('connect although the name server takes 600 ms, and two addresses of three are bad', () =>
    restartTwo(600, false));

  itWhenExhaustive('connect although the first name server is dead', () => restartTwo(0, true));
});
