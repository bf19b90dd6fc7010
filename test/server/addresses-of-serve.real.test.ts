import {
  HealthCheckResponse_ServingStatus as Status,
  HealthService,
} from '../../gen/grpc/health/v1/health.js';
import { expect } from 'chai';
import { join } from 'node:path';
import { Clerk } from '../../src/index.js';
import { unaryCall } from '../../src/rpc/channel.js';
import { peerAddressOf } from '../../src/server/addresses.js';
import { openPeerChannel } from '../../src/server/peer-channel.js';
import { killCommands, RunningCommand } from '../system/processes/command.js';
import { temporaryDirectory, type TemporaryDirectory } from '../system/processes/temporary-directory.js';
import { freePorts } from '../support/free-ports.js';
import { hangLimitMs } from '../support/run-settings.js';

/** Starts replica 1, and returns the address that it prints. */
async function serve(peers: string, ...flags: string[]): Promise<string | undefined> {
  const command = new RunningCommand(['serve', '--id', '1', '--peers', peers, '--in-memory', ...flags]);
  return (await command.printed('stdout', /^replica 1 pid \d+ (.*)\n/))[1];
}

async function expectServed(address: string): Promise<void> {
  const clerk = new Clerk({ endpoints: [address], timeoutMs: hangLimitMs });
  try {
    await clerk.put('address', address);
    expect(await clerk.get('address')).to.equal(address);
  } finally {
    await clerk.close();
  }
}

describe('the peer address of synod serve', () => {
  let directory: TemporaryDirectory;
  let below: string;
  let own: string;
  beforeEach(async () => {
    directory = await temporaryDirectory();
    below = `127.0.0.1:${(await freePorts(1)).join()}`;
    own = peerAddressOf(below);
  });
  afterEach(async () => {
    await killCommands();
    await directory.remove();
  });

  it('serves clients, like the printed address 100 ports below', async () => {
    expect(await serve(`1=${own}`)).to.equal(below);
    await expectServed(own);
    await expectServed(below);
  });

  it('is the only address if --listen equals it', async () => {
    expect(await serve(`1=${own}`, '--listen', own)).to.equal(own);
    await expectServed(own);
  });

  it('is the only address if no address for clients belongs to it', async () => {
    const socket = `unix:${join(directory.path, 'replica')}`;
    expect(await serve(`1=${socket}`)).to.equal(socket);
    await expectServed(socket);
  });

  it('leaves the port 100 below to the member that has it, and reports the health for clients', async () => {
    expect(await serve(`1=${own},2=${below}`)).to.equal(own);
    const channel = openPeerChannel(own);
    const healthOf = async (service: string) =>
      (await unaryCall(channel, HealthService.check)({ service }, { timeoutMs: hangLimitMs })).status;
    try {
      expect(await healthOf('')).to.equal(Status.NOT_SERVING);
      expect(await healthOf('synod.kv.v1.KVService')).to.equal(Status.NOT_SERVING);
      expect(await healthOf('synod.peer.v1.PeerService')).to.equal(Status.SERVING);
    } finally {
      channel.close();
    }
  });
});
