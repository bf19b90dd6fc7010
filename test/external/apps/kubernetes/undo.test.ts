import { expect } from 'chai';
import { join } from 'node:path';
import { range } from '../../../api/etcd/etcd-client.js';
import { flaggedCluster } from '../../../system/processes/flagged-cluster.js';
import { archivedThrough } from '../../../backup/archive/archived-cluster.js';
import { runProgram } from '../../../support/etcd-members.js';
import { stopProcesses, TestProcess } from '../../../support/process.js';
import { runClient } from '../../../support/run-client.js';
import { kubeadm, startApiServer } from './control-plane.js';

const kinds = ['configmaps', 'secrets'];

describe('a control plane of Kubernetes with an archive', function () {
  this.timeout(600_000);

  it('gets the deleted ConfigMaps and Secrets of a namespace back by synod undo, after a compaction', async () => {
    const cluster = await flaggedCluster([]);
    const archive = join(cluster.path, 'backups');
    const synod = async (...words: string[]) => {
      const { exitCode, stdout, stderr } = await runClient(words);
      expect(exitCode, stderr).to.equal(0);
      return stdout;
    };
    const endpoints = ['--endpoints', cluster.addresses.join()];
    const revision = async () => (await cluster.client(1).range(range('any'))).header!.revision;
    try {
      await Promise.all([
        cluster.start([1], ['--backup-dir', archive, '--backup-archive']),
        cluster.start([2, 3]),
        kubeadm(cluster.path),
      ]);
      const api = await startApiServer(cluster.path, [
        `--etcd-servers=${cluster.addresses.map((address) => `http://${address}`).join()}`,
      ]);
      const kubectl = (line: string) => runProgram(api.kubectl(`--namespace shop ${line}`));
      const objects = () =>
        kubectl(`get ${kinds.join()} -o custom-columns=:.kind,:.metadata.name,:.metadata.uid,:.data`);
      await kubectl('create namespace shop');
      for (const name of ['one', 'two'])
        for (const kind of ['configmap', 'secret generic'])
          await kubectl(`create ${kind} ${name} --from-literal=text=${name}`);
      const [before, time] = [
        await objects(),
        new Date(await archivedThrough(archive, await revision())).toISOString(),
      ];
      const du = await synod('du', '--limit', '100', ...endpoints);
      for (const kind of [...kinds, 'services/specs', 'apiregistration.k8s.io/apiservices'])
        expect(du).to.include(`"/registry/${kind}/"`);

      const watches = kinds.map(
        (kind) => new TestProcess(api.kubectl(`get ${kind} --namespace shop --watch --output-watch-events`)),
      );
      const untilWatched = (events: RegExp) =>
        Promise.all(
          watches.map((watch) => watch.until(`${events} is watched`, () => events.test(watch.output))),
        );
      await untilWatched(/ADDED +two/);
      await kubectl(`delete ${kinds.join()} --all`);
      await cluster.client(1).compact({ revision: await revision(), physical: true });
      expect((await objects()).trim()).to.equal('');

      for (const kind of kinds) {
        const preview = await synod(
          'undo',
          `/registry/${kind}/shop/`,
          '--to',
          time,
          '--archive',
          archive,
          ...endpoints,
        );
        expect(await synod(.../^ {2}synod (.*)$/m.exec(preview)![1]!.split(' '))).to.include(
          '2 keys restored',
        );
      }
      expect(await objects()).to.equal(before);
      await untilWatched(/DELETED[^]*(ADDED +one[^]*ADDED +two|ADDED +two[^]*ADDED +one)/);
      await kubectl('label configmap one usable=yes');
    } finally {
      await stopProcesses();
      await cluster.close();
    }
  });
});
