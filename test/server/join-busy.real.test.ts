import { expect } from 'chai';
import { PeerServiceService } from '../../gen/synod/peer/v1/peer.js';
import type { Incarnation } from '../../src/replicated-log/ids.js';
import { parseAddress } from '../../src/rpc/address.js';
import { CallError } from '../../src/rpc/call-error.js';
import { serveUnary } from '../../src/rpc/handlers.js';
import { Server } from '../../src/rpc/server.js';
import { silentLogger } from '../../src/runtime/logger.js';
import { peerAddressOf } from '../../src/server/addresses.js';
import { joinCluster, JoinError } from '../../src/server/join.js';
import { freePorts } from '../support/free-ports.js';
import { rejection } from '../support/rejection.js';

describe('a replica that joins by the client address of a member', () => {
  it('does not take a busy member for one that accepts no replicas', async () => {
    const endpoint = `127.0.0.1:${(await freePorts(1)).join()}`;
    const [forClients, forPeers] = [new Server(), new Server()];
    const busy = new CallError({ code: 'DEADLINE_EXCEEDED', reason: 'UNKNOWN', message: 'busy' });
    serveUnary(forPeers, PeerServiceService.join, () => Promise.reject(busy));
    const options = {
      endpoints: [endpoint],
      address: parseAddress('127.0.0.1:1'),
      directory: 'ab'.repeat(16) as Incarnation,
      found: undefined,
      tls: () => undefined,
      timeoutMs: 0,
      logger: silentLogger,
    };
    const problem = async () => (await rejection(joinCluster(options), JoinError)).message;
    try {
      await forClients.listen(parseAddress(endpoint));
      expect(await problem()).to.include('does not accept new replicas');
      await forPeers.listen(parseAddress(peerAddressOf(endpoint)));
      expect(await problem()).to.include('no member of the cluster responded');
    } finally {
      await Promise.all([forClients.close(0), forPeers.close(0)]);
    }
  });
});
