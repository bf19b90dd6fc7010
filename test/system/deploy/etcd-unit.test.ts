import { expect } from 'chai';
import { allMachines, Lab } from './lab.js';

describe("Debian's unchanged etcd.service", () => {
  const lab = new Lab();
  const members = allMachines.map((machine) => `db${machine}=http://10.0.0.${machine}:2380`);
  const etcdctl = '/opt/synod/etcdctl --command-timeout 2m';
  const property = (name: string) => lab.on(1, `systemctl show -P ${name} etcd`);

  function configure(machine: number, cluster: readonly string[], state: string): Promise<string> {
    const variables = [
      'ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:2379',
      'ETCD_LISTEN_PEER_URLS=http://0.0.0.0:2380',
      `ETCD_ADVERTISE_CLIENT_URLS=http://10.0.0.${machine}:2379`,
      `ETCD_INITIAL_ADVERTISE_PEER_URLS=http://10.0.0.${machine}:2380`,
      `ETCD_INITIAL_CLUSTER=${cluster.join()}`,
      `ETCD_INITIAL_CLUSTER_STATE=${state}`,
    ];
    return lab.on(machine, `echo '${variables.join('\n')}' > /etc/default/etcd`);
  }

  // As with `kubeadm join`, each member then has another initial cluster.
  it('runs an etcd cluster that grows member by member', async () => {
    await lab.bootMachines();
    for (const machine of allMachines) {
      if (machine > 1)
        await lab.eventually(
          `on 1 ${etcdctl} member add db${machine} --peer-urls http://10.0.0.${machine}:2380`,
        );
      await configure(machine, members.slice(0, machine), machine === 1 ? 'new' : 'existing');
      await lab.on(machine, 'systemctl start etcd');
    }
    await lab.on(1, `${etcdctl} put greeting hello`);
  });

  it('starts Synod in its place, with the same settings and data', async () => {
    await lab.on(1, `${etcdctl} snapshot save etcd.db`);
    await lab.onAll('systemctl stop etcd && mv /var/lib/etcd/default /var/lib/etcd/original');
    await lab.onAll(
      `synod etcdutl snapshot restore etcd.db --data-dir /var/lib/etcd/default --name db$MACHINE --initial-cluster ${members.join()} ` +
        '--initial-advertise-peer-urls http://10.0.0.$MACHINE:2380 && chown -R etcd /var/lib/etcd',
    );
    await lab.follow('operate/deployment.md', "Under etcd's unit", [{ command: '', on: allMachines }]);
    for (const machine of allMachines) {
      expect(await lab.on(machine, `${etcdctl} get greeting --print-value-only`)).to.equal('hello');
      expect(await lab.on(machine, 'curl -fsS localhost:2379/metrics')).to.match(/^synod_voters 3$/m);
    }
    await lab.eventually(
      `on 1 ${etcdctl} member list | cut -d , -f 3 | sort | xargs | grep -x "db1 db2 db3"`,
    );
    expect(await property('NotifyAccess')).to.equal('main');
    expect(await property('NRestarts')).to.equal('0');
  });

  it('lets a member wait for its peers beyond the start timeout', async () => {
    await lab.onAll('systemctl stop etcd');
    await lab.on(1, 'echo DefaultTimeoutStartSec=20 >> /etc/systemd/system.conf && systemctl daemon-reload');
    expect(await property('TimeoutStartUSec')).to.equal('20s');
    await lab.on(1, 'systemctl start --no-block etcd && sleep 25');
    expect(await property('SubState')).to.equal('start');
    expect(await property('NRestarts')).to.equal('0');
    await lab.on(2, 'systemctl start etcd');
    await lab.eventually('on 1 systemctl is-active etcd');
  });
});
