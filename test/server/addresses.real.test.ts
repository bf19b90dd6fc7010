import { expect } from 'chai';
import { startReplica, type RunningReplica } from '../../src/index.js';
import { formatAddress, parseAddress } from '../../src/rpc/address.js';
import {
  clientAddressOf,
  freePortBeside,
  peerAddressOf,
  reachableAddress,
} from '../../src/server/addresses.js';
import { untilAllServe } from '../support/all-serve.js';
import { freePorts } from '../support/free-ports.js';
import { callOptions, RawClient } from '../support/raw-client.js';
import { thrown } from '../support/rejection.js';
import { until } from '../support/until.js';

describe('the addresses of a replica', () => {
  it('for clients and for peers are derived from each other', () => {
    for (const [client, peer] of [
      ['127.0.0.1:7101', '127.0.0.1:7201'],
      ['[::1]:65435', '[::1]:65535'],
      ['unix:/tmp/server', 'unix:/tmp/server.peer'],
    ] as const) {
      expect(peerAddressOf(client)).to.equal(peer);
      expect(clientAddressOf(peer)).to.equal(client);
    }
  });

  it('cannot be derived beyond the limits of ports and paths', () => {
    expect(thrown(() => peerAddressOf('a:65436'), RangeError).message).to.include('up to 65435');
    expect(thrown(() => peerAddressOf(`unix:/${'a'.repeat(102)}`), RangeError).message).to.include('107');
    for (const peer of ['a:100', 'unix:/tmp/server', 'unix:/.peer']) {
      expect(clientAddressOf(peer), peer).to.equal(undefined);
    }
  });

  it('have the host of the peer address where the listener has none', () => {
    const reachable = (listening: string, peer: string) =>
      formatAddress(reachableAddress(parseAddress(listening), parseAddress(peer)));
    expect(reachable('10.0.0.1:7101', 'one.example:7201')).to.equal('10.0.0.1:7101');
    for (const wildcard of ['0.0.0.0:7101', '[::]:7101', '[0:0:0:0:0:0:0:0]:7101']) {
      expect(reachable(wildcard, 'one.example:7201')).to.equal('one.example:7101');
    }
    expect(reachable('unix:/tmp/server', 'one.example:7201')).to.equal('unix:/tmp/server');
    expect(formatAddress(freePortBeside(parseAddress('one.example:7201')))).to.equal('one.example:0');
    expect(formatAddress(freePortBeside(parseAddress('unix:/tmp/peer')))).to.equal('127.0.0.1:0');
  });

  it('are not reported for a member that has sent none', async () => {
    const [port] = await freePorts(1);
    const peers = [
      { id: 1, address: '127.0.0.1:0' },
      { id: 2, address: `127.0.0.1:${port}` },
    ];
    for (const options of [{}, { listen: '127.0.0.1:0' }]) {
      const replica = await startReplica({ id: 1, peers, ...options });
      const reported = replica.status().peers.map(({ address }) => address);
      await replica.close();
      expect(reported).to.deep.equal([replica.address, undefined]);
    }
  });

  it('are known to its peers, which name the leader to clients by the advertised address', async () => {
    const ports = await freePorts(3);
    const peers = ports.map((port, index) => ({ id: index + 1, address: `127.0.0.1:${port}` }));
    const advertised = (id: number) => `replica-${id}.example:7101`;
    const replicas: RunningReplica[] = await Promise.all(
      peers.map(({ id }) =>
        startReplica({ id, peers, engine: 'omnipaxos', listen: '127.0.0.1:0', advertise: advertised(id) }),
      ),
    );
    try {
      await untilAllServe(replicas);
      const expected = peers.map(({ id, address }) => [id, advertised(id), address]);
      for (const replica of replicas) {
        await until('all addresses are known', 5000, () =>
          replica.status().peers.every(({ address }) => address !== undefined) ? true : undefined,
        );
        const { id, address, peerAddress, peers: reported } = replica.status();
        expect([id, address, peerAddress]).to.deep.equal(expected[id - 1]);
        expect(reported.map((peer) => [peer.id, peer.address, peer.peerAddress])).to.deep.equal(expected);
        expect(replica.peerAddress).to.equal(peerAddress);
      }
      const leader = replicas[0]?.status().leader?.replica ?? 0;
      for (const replica of replicas) {
        const named: string[] = [];
        const client = new RawClient(replica.address);
        await client.get({ key: 'k' }, { ...callOptions, onLeader: (address) => named.push(address) });
        client.close();
        expect(named, `by replica ${replica.id}`).to.deep.equal(
          replica.id === leader ? [] : [advertised(leader)],
        );
      }
    } finally {
      await Promise.all(replicas.map((replica) => replica.close()));
    }
  });
});
