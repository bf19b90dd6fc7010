import { expect } from 'chai';
import { writeFileSync } from 'node:fs';
import { version } from '../../../src/bootstrap/defaults.js';
import type { Rule } from '../linux/docs/rule.js';
import { quoted } from '../linux/docs/sandbox.js';
import { ApiWriters } from './api-writers.js';
import { allMachines, Lab } from './lab.js';

describe('three control plane nodes of kubeadm under writes', function () {
  this.timeout(1_800_000);
  const lab = new Lab();
  let nodes: Lab[];
  let first: Lab;
  let writers: ApiWriters | undefined;

  const onFirst = (heading: string, ...rules: Rule[]) =>
    first.follow('from-etcd/kubernetes.md', heading, rules);
  const onAll = (heading: string) =>
    Promise.all(nodes.map((node) => node.follow('from-etcd/kubernetes.md', heading)));
  async function inTurn(heading: string) {
    for (const node of nodes) await node.follow('from-etcd/kubernetes.md', heading);
  }
  const runsSynodAt = (port: number) =>
    Promise.all(
      nodes.map(async (node) => /^synod_/m.test(await node.run(`curl -fsS 127.0.0.1:${port}/metrics`))),
    );

  /** For a command that keeps running. Its exit code is written to a file. */
  const waiting = (command: string, name: string, ready: RegExp, input = ''): Rule => ({
    command,
    ready,
    before: `rm -f /root/${name}.exit`,
    append: `${input}; echo $? > /root/${name}.exit`,
  });
  async function expectSuccess(name: string) {
    await lab.eventually(`[ -s /root/${name}.exit ]`);
    expect(await lab.run(`cat /root/${name}.exit`), `the exit code of the ${name}`).to.equal('0');
  }

  /** This needs the controllers, the scheduler and the kubelets, and the watches of each. */
  async function runDeployment(name: string): Promise<void> {
    const pod = { hostNetwork: true, containers: [{ name, image: 'localhost/pause:1' }] };
    const labels = { name };
    const spec = { selector: { matchLabels: labels }, template: { metadata: { labels }, spec: pod } };
    const set = { apiVersion: 'apps/v1', kind: 'DaemonSet', metadata: { name }, spec };
    await first.run(`echo ${quoted(JSON.stringify(set))} | kubectl create --filename -`);
    await first.run(`kubectl wait --for jsonpath={.status.numberReady}=3 --timeout 5m daemonset/${name}`);
  }

  async function moveToSynod(): Promise<void> {
    await onAll('1. Prepare');
    await onAll('2. Try it');
    await onFirst('Start the trial', {
      ...waiting('systemd-run', 'trial', /proven/),
      // The nodes have no systemd, which would give the command an empty environment.
      replace: { 'systemd-run --unit synod-trial --property Restart=on-failure': 'env -i PATH=/usr/bin' },
    });
    await inTurn('3. Point the API servers at the relays');
    await writers!.expectAllWrites('restarts of the API servers');
    await onFirst('4. Change over', waiting('migrate --fence', 'move', /Synod is open/, "<<< ''"));
    await writers!.expectAllWrites('changeover');
    await onAll('5. Stop etcd');
    await onFirst('Confirm');
    for (const name of ['trial', 'move']) await expectSuccess(name);
    expect(await runsSynodAt(3381)).to.deep.equal([true, true, true]);
  }

  after(() => writers?.stop());

  it('start on etcd', async () => {
    nodes = await lab.createNodes();
    first = nodes[0]!;
    writeFileSync(
      '/root/kubeadm.yaml',
      'apiVersion: kubeadm.k8s.io/v1beta4\nkind: ClusterConfiguration\ncontrolPlaneEndpoint: 10.0.0.1:6443\n',
    );
    await first.run("adapt_kubeadm_config && sed -i '/advertiseAddress/s/254/1/' kubeadm.yaml");
    const output = await first.run('kubeadm init --config kubeadm.yaml --upload-certs');
    const [join] = /kubeadm join [^]*?--certificate-key \w+/.exec(output)!;
    for (const node of nodes.slice(1)) await node.run(`${join} --skip-phases preflight`);
    await first.run('export KUBECONFIG=/etc/kubernetes/admin.conf');
    await first.run('kubectl taint nodes cp2 cp3 node-role.kubernetes.io/control-plane-');
    const hosts = allMachines.map((number) => `10.0.0.${number}`);
    writers = new ApiWriters(hosts, await first.run('cat $KUBECONFIG'));
    await writers.expectAllWrites('start');
    expect(await runsSynodAt(2381)).to.deep.equal([false, false, false]);
  });

  it('move to Synod after a trial', async () => {
    await moveToSynod();
    await runDeployment('moved');
    await writers!.expectAllWrites('without etcd');
  });

  it('move back to etcd', async () => {
    await onAll('Prepare etcd');
    // The nodes share /root, so the snapshot needs no copy.
    await onFirst('Freeze Synod', waiting('--snapshot', 'return', /Synod is frozen/));
    await expectSuccess('return');
    await writers!.expectAllWrites('way back');
    await inTurn('Remove Synod');
    await runDeployment('returned');
    await writers!.expectAllWrites('without Synod');
    expect(await runsSynodAt(2381)).to.deep.equal([false, false, false]);
  });

  it("move again, and give Synod etcd's place", async () => {
    for (const node of nodes) await node.run('rm -r /var/lib/synod');
    await moveToSynod();
    await inTurn("6. Take etcd's place");
    const lines = String.raw`\n\1imageRepository: registry.example.com/synod\n\1imageTag: 3.7.0-synod.${version}`;
    await first.run(`echo ${quoted(`s|^( +)dataDir: .*|&${lines}|`)} > /root/edit.sed`);
    await first.run("export KUBE_EDITOR='sed -i -E -f /root/edit.sed'");
    await onFirst('Record the image');
    await writers!.expectAllWrites("in etcd's place");
    expect(await first.run('etcdctl member list')).to.match(/^(.*, started, .*:2380, .*:2379, false\n?){3}$/);

    await nodes[2]!.follow('from-etcd/kubernetes.md', 'Upgrade Synod');
    await runDeployment('settled');
    await writers!.expectAllWrites('after kubeadm upgrade');
    expect(await runsSynodAt(2381)).to.deep.equal([true, true, true]);
  });
});
