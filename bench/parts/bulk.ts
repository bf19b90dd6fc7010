/** Times the work that copies a whole store. Both systems get the command lines of etcd, one system after the other. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { callEach, untilServing, type MemberClient } from '../load/member-client.js';
import { runSlices, type Load } from '../load/slices.js';
import { etcdFlags } from '../systems/etcd.js';
import type { Cluster } from '../systems/system.js';
import { cpuSecondsOf, untilIdle } from '../systems/usage.js';
import { outputOf } from '../systems/workspace.js';
import { note, type Run, type Subject } from './run.js';

const keys = 200_000;
const lastKey = 'last';
const restoreLimitMs = 300_000;

const urlOf = (port: number): string => `http://127.0.0.1:${port}`;

async function expectLastKey(client: MemberClient): Promise<void> {
  if (!(await client.hasKey(lastKey, 500))) throw new Error('the member lacks the last key');
}

async function measureSubject({ workspace, directory, scale }: Run, subject: Subject): Promise<void> {
  const data = join(directory, subject.name);
  const backup = join(data, 'backup.db');
  const [firstPort = 0, firstPeerPort = 0, secondPort = 0, secondPeerPort = 0] = await workspace.freePorts(4);
  const firstPeer = `first=${urlOf(firstPeerPort)}`;

  const identityOf = (name: string, peerPort: number): string[] => [
    `--name=${name}`,
    `--data-dir=${join(data, name)}`,
    `--initial-advertise-peer-urls=${urlOf(peerPort)}`,
  ];
  const start = (name: string, port: number, peerPort: number, flags: readonly string[]): Cluster => {
    const member = workspace.serve(
      ...subject.commandOf('etcd', [
        ...identityOf(name, peerPort),
        `--listen-client-urls=${urlOf(port)}`,
        `--advertise-client-urls=${urlOf(port)}`,
        `--listen-peer-urls=${urlOf(peerPort)}`,
        ...etcdFlags,
        ...flags,
      ]),
    );
    return { name: subject.name, processes: [member], ports: [port], certificates: undefined };
  };
  const startFirst = (): Cluster =>
    start('first', firstPort, firstPeerPort, [`--initial-cluster=${firstPeer}`]);
  const record = (title: string, seconds: number): void => {
    subject.bulkSeconds.set(title, seconds);
    note(`${title}: ${seconds.toFixed(1)} s with ${subject.name}`);
  };
  const time = async (title: string, work: () => Promise<void>): Promise<void> => {
    const beganSeconds = process.uptime();
    await work();
    record(title, process.uptime() - beganSeconds);
  };

  const first = await untilServing(startFirst());
  const secondsOf = async (load: Omit<Load, 'slices'>): Promise<number> => {
    const [measured] = await runSlices(workspace, [first], { ...load, slices: 1 });
    return measured?.seconds ?? Number.NaN;
  };
  // The second load rewrites a quarter of the keys, so that the store has a history.
  for (const count of [keys, keys / 4])
    await secondsOf({ workload: 'put', count: Math.ceil(count * scale), valueBytes: 4096 });
  await callEach(first, (client) => client.put(lastKey, 1000));
  note(`${subject.name} is filled`);

  record('Save a backup', await secondsOf({ workload: 'save', count: 1, file: backup }));
  record('Defragment', await secondsOf({ workload: 'defragment', count: 1 }));

  await untilIdle(() => cpuSecondsOf(first.processes));
  await time('Add a member', async () => {
    await callEach(first, (client) => client.addLearner(urlOf(secondPeerPort), 30_000));
    const second = start('second', secondPort, secondPeerPort, [
      `--initial-cluster=${firstPeer},second=${urlOf(secondPeerPort)}`,
      '--initial-cluster-state=existing',
    ]);
    await callEach(second, async (client) => {
      // After its snapshot, a new member of etcd serves only when a further write arrives.
      await callEach(first, (writer) => writer.put('tick', 1000));
      await expectLastKey(client);
    });
  });

  await workspace.stopAll();
  for (const name of ['first', 'second']) rmSync(join(data, name), { recursive: true });
  await time('Restore the backup', async () => {
    const flags = [...identityOf('first', firstPeerPort), `--initial-cluster=${firstPeer}`];
    const restore = workspace.spawn(
      ...subject.commandOf('etcdutl', ['snapshot', 'restore', backup, ...flags]),
    );
    const limit = setTimeout(() => restore.kill('SIGKILL'), restoreLimitMs);
    await outputOf(restore).finally(() => clearTimeout(limit));
    await callEach(startFirst(), expectLastKey);
  });
  await workspace.stopAll();
  rmSync(data, { recursive: true });
}

export async function measureBulk(run: Run): Promise<void> {
  for (const subject of run.subjects) await measureSubject(run, subject);
}
