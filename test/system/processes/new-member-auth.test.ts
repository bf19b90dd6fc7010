import { expect } from 'chai';
import { join } from 'node:path';
import { ClusterService, KVService } from '../../../gen/etcdserverpb/rpc.js';
import { put } from '../../api/etcd/etcd-client.js';
import { etcdMembers, programOf } from '../../support/etcd-members.js';
import { freePorts } from '../../support/free-ports.js';
import { stopProcesses, TestProcess } from '../../support/process.js';
import { callAt, enableAuth, loggedIn, tokenOf } from '../../support/users.js';
import { temporaryDirectory, type TemporaryDirectory } from './temporary-directory.js';

const base64 = (text: string) => Buffer.from(text).toString('base64');

/** Watches all keys through the gateway, and collects what arrives. Rejects if nothing listens. */
async function watchAll(address: string, signal: AbortSignal, headers = {}) {
  const watch = { text: '' };
  const body = JSON.stringify({ create_request: { key: base64('\0'), range_end: base64('\0') } });
  const response = await fetch(`http://${address}/v3/watch`, { method: 'POST', body, headers, signal });
  const collect = async () => {
    for await (const part of response.body!) watch.text += Buffer.from(part as Uint8Array).toString();
  };
  collect().catch(() => undefined);
  return watch;
}

describe('a new member of a cluster with Auth', () => {
  let directory: TemporaryDirectory;
  const ended = new AbortController();
  before(async () => (directory = await temporaryDirectory()));
  after(async () => {
    ended.abort();
    await stopProcesses();
    await directory.remove();
  });

  it('serves no watch without a token, however early it is opened', async () => {
    const members = await etcdMembers('synod', directory.path, 1, ['--bcrypt-cost=4']);
    await members.start();
    await enableAuth(callAt(members.address));
    const root = await loggedIn(members.address, 'root');
    const [address, peer] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`) as [string, string];
    await root(ClusterService.memberAdd, { peerURLs: [`http://${peer}`], isLearner: true });
    const member = new TestProcess([
      ...programOf('synod', 'etcd'),
      ...['--name=new', `--data-dir=${join(directory.path, 'new')}`, '--initial-cluster-state=existing'],
      `--initial-cluster=m0=${members.peers[0]},new=http://${peer}`,
      ...['listen', 'initial-advertise'].map((use) => `--${use}-peer-urls=http://${peer}`),
      ...['listen', 'advertise'].map((use) => `--${use}-client-urls=http://${address}`),
    ]);
    const anonymous: { text: string }[] = [];
    const opening = setInterval(() => {
      if (anonymous.length < 30)
        watchAll(address, ended.signal).then(
          (watch) => anonymous.push(watch),
          () => undefined,
        );
    }, 2);
    await member
      .until('30 watches were tried', () => anonymous.length >= 30)
      .finally(() => clearInterval(opening));

    let token = '';
    await member.until('root logs in', async () => (token = await tokenOf(callAt(address), 'root')) !== '');
    const ofRoot = await watchAll(address, ended.signal, { authorization: token });
    // Each further write gives the other watches time to deliver the one before.
    for (const value of ['first secret', 'second secret']) {
      await root(KVService.put, put('key', value));
      await member.until("root's watch has the value", () => ofRoot.text.includes(base64(value)));
    }
    expect(anonymous.filter(({ text }) => text.includes('"events"'))).to.deep.equal([]);
  });
});
