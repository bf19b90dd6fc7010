import { expect } from 'chai';
import {
  makeOmnipaxosPeer,
  makePaxosPeer,
  OptionsError,
  startPrimaryBackup,
  startReplica,
  startViewService,
} from '../../src/server/index.js';
import { rejection } from '../support/rejection.js';

/** Options that only a caller without TypeScript can pass. */
const js = (options: object) => options as never;

describe('a server with an option that it would ignore', () => {
  const address = '127.0.0.1:0';
  const peers = [{ id: 1, address }];
  const starts: Record<string, () => Promise<{ close(): Promise<void> }>> = {
    dataDir: () => startReplica(js({ dataDir: 'data' })),
    accessFile: () => startReplica(js({ id: 1, peers, accessFile: 'access.yaml' })),
    'tls.CA': () => startReplica(js({ tls: { cert: 'cert.pem', key: 'key.pem', CA: 'ca.pem' } })),
    'backups.archiv': () => startReplica(js({ backups: { directory: '', keep: 0, archiv: true } })),
    clusterId: () =>
      startReplica(js({ join: [address], peerAddress: address, joinTimeoutMs: 1, clusterId: 'ours' })),
    dataDirectory: () => startPrimaryBackup(js({ address, viewService: address, dataDirectory: 'data' })),
    access: () => startViewService(js({ address, access: 'access.yaml' })),
    directory: () => makePaxosPeer(js({ peers, me: 1, directory: 'data' })),
    peerTls: () => makeOmnipaxosPeer(js({ peers, me: 1, peerTls: {} })),
  };
  for (const [name, start] of Object.entries(starts))
    it(`does not start with ${name}`, async () => {
      const started = start().then((running) => running.close());
      expect((await rejection(started, OptionsError)).message).to.include(`the option ${name} `);
    });
});
