import { expect } from 'chai';
import { writeFileSync } from 'node:fs';
import { version } from '../../../src/bootstrap/defaults.js';
import { quoted } from '../linux/docs/sandbox.js';
import { Lab } from './lab.js';

describe("kubeadm's control plane", () => {
  const lab = new Lab();
  const follow = (heading: string) => lab.follow('reference/kubeadm-snapshot.md', heading);
  const runsOnSynod = async () => /^synod_/m.test(await lab.run('curl -fsS 127.0.0.1:2381/metrics'));
  const secrets = () => lab.run('kubectl get secrets --output yaml');
  const containers = () => lab.run('kubectl get pods --output jsonpath={..containerID}');

  /** This needs the API server, the controllers, the scheduler and the kubelet, and the watches of each. */
  async function runDeployment(name: string): Promise<void> {
    await lab.run(`kubectl create secret generic ${name} --from-literal name=${name}`);
    await lab.run(`kubectl create deployment ${name} --image localhost/pause:1 --replicas 2`);
    await lab.run(`kubectl rollout status deployment/${name}`);
  }

  /** @param edit the script of sed that changes kubeadm's configuration as the guide says */
  async function recordImage(edit: string): Promise<void> {
    await lab.run(
      `echo ${quoted(edit)} > /root/edit.sed && export KUBE_EDITOR='sed -i -E -f /root/edit.sed'`,
    );
    await lab.follow('from-etcd/kubernetes.md', 'Record the image');
  }

  async function move(replacement: string, edit: string): Promise<void> {
    const secretsBefore = await secrets();
    await follow('1. Prepare');
    await follow('2. Stop the API servers');
    await follow('3. Save a snapshot');
    await follow(replacement);
    await follow('5. Start the API servers');
    await recordImage(edit);
    expect(await secrets()).to.equal(secretsBefore);

    await lab.run(
      'kubectl -n kube-system get configmap kubeadm-config -o jsonpath={.data.ClusterConfiguration} > /root/stored.yaml',
    );
    const recorded = await lab.run(
      'kubeadm config images list --config /root/stored.yaml 2> /dev/null | grep /etcd:',
    );
    expect(await lab.run('grep image: manifests/etcd.yaml')).to.equal(`image: ${recorded}`);
  }

  it('starts on etcd', async () => {
    await lab.startNode();
    writeFileSync('/root/kubeadm.yaml', 'apiVersion: kubeadm.k8s.io/v1beta4\nkind: ClusterConfiguration\n');
    await lab.run('adapt_kubeadm_config && kubeadm init --config kubeadm.yaml');
    await lab.run('export KUBECONFIG=/etc/kubernetes/admin.conf');
    expect(await runsOnSynod()).to.equal(false);
    await runDeployment('first');
  });

  it('moves to Synod by the guide, keeps its pods, and runs a Deployment', async () => {
    const running = await containers();
    const lines = String.raw`\n\1imageRepository: registry.example.com/synod\n\1imageTag: 3.7.0-synod.${version}`;
    await move('4. Replace etcd', `s|^( +)dataDir: .*|&${lines}|`);
    expect(await runsOnSynod()).to.equal(true);
    await runDeployment('second');
    expect(await containers()).to.include(running);
    await lab.run('kubectl delete secret first');
    await lab.run('kubectl -n kube-system wait --for condition=Ready --timeout 5m pod/etcd-lab');
    expect(await lab.run('kubectl -n kube-system get pod etcd-lab -o jsonpath={..restartCount}')).to.equal(
      '0',
    );
  });

  it('changes to another image of Synod with kubeadm upgrade', async () => {
    const tag = '3.7.0-synod.99.0.0';
    const image = `registry.example.com/synod/etcd:${tag}`;
    const secretsBefore = await secrets();
    await lab.run(`docker tag synod-etcd:${version} ${image} && docker push ${image}`);
    await recordImage(`s/imageTag: .*/imageTag: ${tag}/`);
    await lab.follow('from-etcd/kubernetes.md', 'Upgrade Synod');
    expect(await lab.run('kubectl -n kube-system get pod etcd-lab -o jsonpath={.spec..image}')).to.equal(
      image,
    );
    expect(await secrets()).to.equal(secretsBefore);
  });

  it('moves back with all that was written on Synod', async () => {
    const running = await containers();
    expect(running.split(' ')).to.have.length(4);
    await follow('Move back to etcd');
    await move('Replace Synod', '/synod/d');
    expect(await runsOnSynod()).to.equal(false);
    expect(await lab.run('kubectl get secrets --output name')).to.equal('secret/second');
    await runDeployment('third');
    expect(await containers()).to.include(running);
  });
});
