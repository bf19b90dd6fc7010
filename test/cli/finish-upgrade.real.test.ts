import { Server, ServerCredentials, status, type handleUnaryCall } from '@grpc/grpc-js';
import { expect } from 'chai';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { AuthService } from '../../gen/etcdserverpb/rpc.js';
import { MembersServiceService, type FinishUpgradeRequest } from '../../gen/synod/members/v1/members.js';
import { ShardServiceService } from '../../gen/synod/shard/v1/shard.js';
import { runClient } from '../support/run-client.js';
import { temporaryDirectory } from '../system/processes/temporary-directory.js';

// One server stands for all groups, because a real member cannot be made to fail between two calls of the command.
describe('synod finish-upgrade', () => {
  let server: Server;
  let address: string;
  let finishUpgrade: handleUnaryCall<FinishUpgradeRequest, object>;
  const finish = (...flags: string[]) => runClient(['finish-upgrade', '--endpoints', address, ...flags]);

  const query: handleUnaryCall<unknown, object> = (_, respond) => {
    const group = { peerAddresses: [address], clientAddresses: [address], isDraining: false };
    const groups = [1, 2, 3].map((number) => ({ ...group, number, clusterId: `cluster-${number}` }));
    respond(null, { version: 1n, groups, rules: [], shards: [] });
  };

  const authenticate: handleUnaryCall<unknown, object> = (_, respond) => {
    const details = 'etcdserver: authentication failed, invalid user ID or password';
    respond({ code: status.INVALID_ARGUMENT, details });
  };

  beforeEach(async () => {
    server = new Server();
    server.addService({ query: ShardServiceService.query }, { query });
    server.addService({ authenticate: AuthService.authenticate }, { authenticate });
    const handle: typeof finishUpgrade = (call, respond) => finishUpgrade(call, respond);
    server.addService({ finish: MembersServiceService.finishUpgrade }, { finish: handle });
    const bind = promisify(server.bindAsync.bind(server));
    address = `127.0.0.1:${await bind('127.0.0.1:0', ServerCredentials.createInsecure())}`;
  });
  afterEach(() => server.forceShutdown());

  it('names the groups that it has raised before a failure', async () => {
    finishUpgrade = ({ request: { clusterId, dryRun } }, respond) =>
      clusterId === 'cluster-1' && !dryRun
        ? respond({ code: status.UNAVAILABLE, details: 'stopping' })
        : respond(null, { previousStateVersion: 17, stateVersion: 18 });
    const { exitCode, stderr } = await finish('--timeout', '2s');
    expect(exitCode).to.equal(2);
    expect(stderr)
      .to.include('no response from group 1')
      .and.include('already raised in groups 2 and 3, which ends the way back; run the command again');
  });

  it('does not refer to the status for an earlier release, which it names only beside a later one', async () => {
    finishUpgrade = (_, respond) => respond({ code: status.UNIMPLEMENTED });
    expect(await finish()).to.include({
      exitCode: 3,
      stderr: 'synod: group 3: a member still runs an earlier release; upgrade all members first\n',
    });
  });

  it('reports a wrong password as a refusal', async () => {
    const directory = await temporaryDirectory();
    const file = join(directory.path, 'password');
    await writeFile(file, 'wrong');
    const result = await finish('--user', 'root', '--password-file', file);
    await directory.remove();
    expect(result).to.include({
      exitCode: 3,
      stderr: 'synod: etcdserver: authentication failed, invalid user ID or password\n',
    });
  });
});
