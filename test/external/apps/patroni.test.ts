import { expect } from 'chai';
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { etcdctl } from '../differential/servers.js';
import { temporaryDirectory, type TemporaryDirectory } from '../../system/processes/temporary-directory.js';
import { etcdMembers } from '../../support/etcd-members.js';
import { freePorts } from '../../support/free-ports.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';

const run = async (program: string, ...words: string[]) =>
  (await promisify(execFile)(program, words)).stdout.trim();
const password = 'secret';

async function startStore(directory: string) {
  const cluster = await etcdMembers('synod', directory, 3);
  await cluster.start();
  for (const command of [
    `user add root:${password}`,
    `user add patroni:${password}`,
    'role add patroni',
    'role grant-permission patroni --prefix readwrite /service/',
    'user grant-role patroni patroni',
    'auth enable',
  ])
    await etcdctl(cluster.address, command);
  const killLeader = async () => {
    const leader = await cluster.leader();
    await cluster.daemons[leader]!.stop();
    // Patroni does not retry the write that requests a switchover, so that must wait for the election.
    const write = () =>
      etcdctl(cluster.addresses[(leader + 1) % 3]!, `--user root:${password} put elected yes`);
    await until('a new leader commits', hangLimitMs, () => write().catch(() => undefined));
  };
  return { hosts: cluster.addresses, killLeader, close: () => cluster.stop().then(() => undefined) };
}

type Store = Awaited<ReturnType<typeof startStore>>;

async function startPatroni(name: string, directory: string, { hosts }: Store) {
  const [api, database] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`) as [string, string];
  const programs = await run('pg_config', '--bindir');
  const file = join(directory, `${name}.yaml`);
  const postgresql = {
    ...{ listen: database, connect_address: database, bin_dir: programs },
    ...{ data_dir: join(directory, name), pgpass: join(directory, `${name}.pgpass`) },
    authentication: { superuser: { username: 'postgres' }, replication: { username: 'replicator' } },
    parameters: { unix_socket_directories: directory },
  };
  await writeFile(
    file,
    JSON.stringify({
      ...{ scope: 'test', name, postgresql, watchdog: { mode: 'off' }, log: { level: 'CRITICAL' } },
      restapi: { listen: api, connect_address: api },
      etcd3: { hosts, username: 'patroni', password },
      bootstrap: { dcs: { ttl: 20, loop_wait: 2, retry_timeout: 9 } },
    }),
  );
  // PostgreSQL does not run as root. In a namespace of processes, it dies together with Patroni, as on a failed machine.
  const isolation = ['--map-user=65534', '--map-group=65534', '--pid', '--kill-child', '--mount-proc'];
  const child = spawn('unshare', [...isolation, 'build/apps/venv/bin/patroni', file], { stdio: 'ignore' });
  const exited = once(child, 'exit');
  const sql = (query: string) =>
    run(join(programs, 'psql'), '-XAtc', query, `postgresql://postgres@${database}`);
  return {
    api,
    sql,
    becomes: (role: 'primary' | 'replica') =>
      until(`${name} is the ${role}`, hangLimitMs, async () => {
        if (child.exitCode !== null) throw new Error(`Patroni exited with code ${child.exitCode}`);
        const response = await fetch(`http://${api}/${role}`, { method: 'HEAD' }).catch(() => undefined);
        if (response?.status !== 200) return undefined;
        // Patroni reports the role before PostgreSQL has completed its promotion.
        const isInRecovery = await sql('select pg_is_in_recovery()').catch(String);
        return isInRecovery === (role === 'primary' ? 'f' : 't') || undefined;
      }),
    hasRows: (count: number) =>
      until(
        `${name} has ${count} rows`,
        hangLimitMs,
        async () => (await sql('select count(*) from rows').catch(String)) === String(count) || undefined,
      ),
    kill: async () => {
      child.kill('SIGKILL');
      await exited;
    },
  };
}

describe('Patroni with a user and a password', () => {
  let directory: TemporaryDirectory;
  const cleanups: (() => Promise<void>)[] = [];
  beforeEach(async () => (directory = await temporaryDirectory()));
  afterEach(async () => {
    for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
    await directory.remove();
  });

  it('elects a primary, switches over and fails over', async () => {
    const store = await startStore(directory.path);
    cleanups.push(store.close);
    const one = await startPatroni('one', directory.path, store);
    cleanups.push(one.kill);
    await one.becomes('primary');
    const two = await startPatroni('two', directory.path, store);
    cleanups.push(two.kill);
    await one.sql('create table rows as select 1 as number');
    await two.becomes('replica');
    await two.hasRows(1);

    await store.killLeader();
    const body = JSON.stringify({ leader: 'one', candidate: 'two' });
    const switchover = await fetch(`http://${one.api}/switchover`, { method: 'POST', body });
    expect(await switchover.text()).to.include('Successfully switched over');
    await two.becomes('primary');
    await two.sql('insert into rows values (2)');
    await one.hasRows(2);

    await two.kill();
    await one.becomes('primary');
    await one.sql('insert into rows values (3)');
    expect(await one.sql('select sum(number) from rows')).to.equal('6');
  });
});
