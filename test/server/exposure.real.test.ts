import { expect } from 'chai';
import {
  makeOmnipaxosPeer,
  makePaxosPeer,
  OptionsError,
  startPrimaryBackup,
  startReplica,
  startViewService,
} from '../../src/server/index.js';
import { freePorts } from '../support/free-ports.js';

describe('an embedded server without TLS', () => {
  interface Insecure {
    insecure?: boolean;
  }
  const starts: Record<string, (port: number, more: Insecure) => Promise<{ close(): Promise<void> }>> = {
    'a replica, for clients': (port, more) => startReplica({ listen: `0.0.0.0:${port}`, ...more }),
    'a replica, for peers': (port, more) =>
      startReplica({ listen: '127.0.0.1:0', peerListen: `0.0.0.0:${port}`, ...more }),
    'a primary': (port, more) =>
      startPrimaryBackup({
        address: `127.0.0.1:${port}`,
        listen: `0.0.0.0:${port}`,
        viewService: `127.0.0.1:${port}`,
        ...more,
      }),
    'a view service': (port, more) => startViewService({ address: `0.0.0.0:${port}`, ...more }),
    'a peer of paxos': (port, more) =>
      makePaxosPeer({ me: 1, peers: [{ id: 1, address: `0.0.0.0:${port}` }], ...more }),
    'a peer of omnipaxos': (port, more) =>
      makeOmnipaxosPeer({ me: 1, peers: [{ id: 1, address: `0.0.0.0:${port}` }], ...more }),
  };

  for (const [name, start] of Object.entries(starts))
    it(`listens beyond loopback only with the option insecure: ${name}`, async () => {
      const [port] = await freePorts(1);
      const refusal = await start(port!, {}).then(
        (server) => server.close(),
        (error: unknown) => error,
      );
      expect(refusal).to.be.instanceOf(OptionsError).with.property('message').that.includes('insecure: true');
      await (await start(port!, { insecure: true })).close();
    });
});
