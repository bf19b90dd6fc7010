import { expect } from 'chai';
import { join } from 'node:path';
import { EtcdClient } from '../../api/etcd/etcd-client.js';
import { forLoopback, TestAuthority } from '../../support/certificates.js';
import { programOf } from '../../support/etcd-members.js';
import { variantsOfRun } from '../../support/exhaustive.js';
import { freePorts } from '../../support/free-ports.js';
import { stopProcesses, TestProcess } from '../../support/process.js';
import { temporaryDirectory, type TemporaryDirectory } from './temporary-directory.js';

describe('The peer URLs of synod etcd', () => {
  let directory: TemporaryDirectory;
  let authority: TestAuthority;
  const clients: EtcdClient[] = [];
  beforeEach(async () => {
    directory = await temporaryDirectory();
    authority = new TestAuthority();
  });
  afterEach(async () => {
    for (const client of clients.splice(0)) client.close();
    await stopProcesses();
    await Promise.all([directory.remove(), authority.remove()]);
  });

  function certificateFlags(name: string): string[] {
    const { identity, ca } = authority.issue(name, { ...forLoopback, usages: ['server', 'client'] });
    const files = { cert: identity.cert, key: identity.key, 'trusted-ca': ca };
    return Object.entries(files).map(([flag, path]) => `--peer-${flag}-file=${path}`);
  }

  async function member(name: string) {
    const [address = '', peer = '', spare = ''] = (await freePorts(3)).map((port) => `127.0.0.1:${port}`);
    let daemon: TestProcess;
    let client: EtcdClient;
    const list = async () => (await client.memberList({ linearizable: true })).members;
    return {
      ...{ name, peer, spare, list },
      client: () => client,
      stop: () => daemon.stop(),
      async start(...flags: string[]) {
        daemon = new TestProcess([
          ...programOf('synod', 'etcd'),
          ...[`--name=${name}`, `--data-dir=${join(directory.path, name)}`, '--election-timeout=300'],
          ...[`--listen-client-urls=http://${address}`, `--advertise-client-urls=http://${address}`],
          ...flags,
        ]);
        await daemon.until(`${name} listens`, () => daemon.output.includes('stores its state'));
        client = new EtcdClient(address);
        clients.push(client);
      },
      /** A linearizable list proves that the member reaches a majority. */
      lists: (expected: string[][]) =>
        daemon.until(`${name} lists ${expected.join(' and ')}`, async () => {
          const urls = (await list()).map(({ peerURLs }) => peerURLs);
          return JSON.stringify(urls) === JSON.stringify(expected);
        }),
    };
  }

  it('are kept, returned and dialled if a member has several', async () => {
    const [a, b] = [await member('a'), await member('b')];
    const first = `http://${a.peer}`;
    await a.start(`--listen-peer-urls=${first}`, `--initial-advertise-peer-urls=${first}`);
    await a.lists([[first]]);
    // Only the last URL of the new member works.
    const urls = [`http://${b.peer}`, `http://${b.spare}`].sort();
    const added = await a.client().memberAdd({ peerURLs: urls.toReversed(), isLearner: true });
    expect(added.member?.peerURLs).to.deep.equal(urls);
    await b.start(
      ...[`--listen-peer-urls=${urls[1]}`, `--initial-advertise-peer-urls=${urls.join()}`],
      ...['--initial-cluster-state=existing', `--initial-cluster=a=${first},b=${urls.join(',b=')}`],
    );
    await b.lists([[first], urls]);

    const updated = [first, `http://${a.spare}`].sort();
    const { members } = await b.client().memberUpdate({ ID: (await b.list())[0]!.ID, peerURLs: updated });
    expect(members[0]?.peerURLs).to.deep.equal(updated);
    await a.stop();
    await a.start(`--listen-peer-urls=${first}`);
    for (const each of [a, b]) await each.lists([updated, urls]);
  });

  // With two voters, every response needs the connection between them.
  for (const hasCertificates of variantsOfRun([true, false])) {
    const others = hasCertificates ? 'have their certificates already' : 'have no certificates yet';
    it(`change to https one member at a time, while the others ${others}`, async () => {
      const all = [await member('a'), await member('b')];
      // The second URL is not in --initial-cluster, so a list with it shows that the member has registered.
      const urlsOf = (scheme: string, index: number) =>
        [all[index]!.peer, all[index]!.spare].map((address) => `${scheme}://${address}`).sort();
      const urls = [urlsOf('http', 0), urlsOf('http', 1)];
      const cluster = `--initial-cluster=${all.map(({ name, peer }) => `${name}=http://${peer}`).join()}`;
      const flagsOf = (index: number) => [
        cluster,
        `--listen-peer-urls=${urls[index]!.join()}`,
        `--initial-advertise-peer-urls=${urls[index]!.join()}`,
      ];
      await Promise.all(
        all.map((each, index) =>
          each.start(...flagsOf(index), ...(hasCertificates ? certificateFlags(each.name) : [])),
        ),
      );
      // The member with the higher id comes first, which the other one dials.
      for (const index of [1, 0]) {
        const next = all[index]!;
        for (const each of all) await each.lists(urls);
        urls[index] = urlsOf('https', index);
        await next.client().memberUpdate({ ID: (await next.list())[index]!.ID, peerURLs: urls[index] });
        for (const each of all) await each.lists(urls);
        await next.stop();
        await next.start(...flagsOf(index), ...certificateFlags(next.name));
      }
      for (const each of all) await each.lists(urls);
      if (!hasCertificates) return;

      // All members can also change their scheme at once, without an update.
      await Promise.all(all.map((each) => each.stop()));
      for (const [index, { peer }] of all.entries()) urls[index] = [`http://${peer}`];
      await Promise.all(all.map((each, index) => each.start(...flagsOf(index))));
      await all[0]!.lists(urls);
    });
  }
});
