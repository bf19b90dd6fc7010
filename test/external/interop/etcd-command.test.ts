import { expect } from 'chai';
import { symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { ClusterService } from '../../../gen/etcdserverpb/rpc.js';
import { etcdctl } from '../differential/servers.js';
import { commandPath, runCommand } from '../../system/processes/command.js';
import { temporaryDirectory, type TemporaryDirectory } from '../../system/processes/temporary-directory.js';
import { etcdMembers, programOf, runProgram } from '../../support/etcd-members.js';
import { freePorts } from '../../support/free-ports.js';
import { stopProcesses, TestProcess } from '../../support/process.js';
import { callAt } from '../../support/users.js';

describe('synod etcd', () => {
  let directory: TemporaryDirectory;
  const path = (name: string) => join(directory.path, name);

  beforeEach(async () => (directory = await temporaryDirectory()));
  afterEach(async () => {
    await stopProcesses();
    await directory.remove();
  });

  it('joins through a link with the variables of etcdctl, takes the lead, and restarts', async () => {
    const cluster = await etcdMembers('synod', directory.path, 2, [
      '--election-timeout=1000',
      '--snapshot-count=5',
    ]);
    await cluster.start();
    expect(cluster.daemons[0]!.output).to.match(
      /etcd-flags-ignored.*snapshot-count|snapshot-count.*etcd-flags-ignored/,
    );
    await etcdctl(cluster.address, 'put k v');
    const [peer, metrics, ...clients] = (await freePorts(4)).map((port) => `http://127.0.0.1:${port}`);
    const added = await etcdctl(cluster.address, `member add late --peer-urls ${peer}`);
    const variables = Object.fromEntries(
      Array.from(added.matchAll(/^(ETCD_\w+)="(.*)"$/gm), ([, name, value]) => [name!, value!]),
    );
    await symlink(commandPath, path('etcd'));
    const flags = [
      ...[
        `--data-dir=${path('late')}`,
        `--listen-peer-urls=${peer}`,
        `--listen-metrics-urls=${metrics}`,
        '--election-timeout=1000',
      ],
      ...[`--listen-client-urls=${clients.join()}`, `--advertise-client-urls=${clients.join()}`],
    ];
    const late = new TestProcess([path('etcd'), ...flags], variables);
    await late.until('it is ready', async () => (await fetch(`${metrics}/readyz`)).ok);
    const members = async () =>
      (await callAt(cluster.address)(ClusterService.memberList, { linearizable: true })).members;
    await late.until('it votes', async () =>
      /^synod_voters 3$[^]*^synod_voters_settled 1$/m.test(await cluster.page(0, '/metrics')),
    );
    const list = await members();
    expect(list.map(({ name }) => name)).to.deep.equal(['m0', 'm1', 'late']);
    expect(list[2]!.clientURLs).to.deep.equal(clients);

    await etcdctl(cluster.addresses[await cluster.leader()]!, `move-leader ${list[2]!.ID.toString(16)}`);
    await etcdctl(clients[0]!, 'put k w');
    const page = await (await fetch(`${metrics}/metrics`)).text();
    const positive = [
      'server_is_leader',
      'server_leader_changes_seen_total',
      'server_quota_backend_bytes',
      'network_peer_round_trip_time_seconds_count',
    ];
    for (const name of [
      ...positive,
      'network_peer_sent_bytes_total',
      'network_client_grpc_received_bytes_total',
    ])
      expect(page).to.match(new RegExp(`^etcd_${name}(\\{.*\\})? [1-9]`, 'm'));
    expect(page).to.include('grpc_method="Put",grpc_type="unary"');
    expect((await fetch(`${metrics}/v3/kv/range`, { method: 'POST', body: '{"key":"aw=="}' })).ok).to.equal(
      false,
    );

    await Promise.all([late.stop(), cluster.stop()]);
    const again = new TestProcess([path('etcd'), ...flags], {
      ...variables,
      ETCD_INITIAL_CLUSTER_STATE: 'new',
    });
    await cluster.start([0]);
    await again.until('it serves', async () => (await fetch(`${metrics}/readyz`)).ok);
    expect(await etcdctl(clients[1]!, 'get k')).to.equal('k\nw\n');
  });

  it('accepts peers without the peer role, unless their names are not allowed', async () => {
    const [cert, key] = [path('cert'), path('key')];
    const request =
      'openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -subj /CN=member -addext subjectAltName=IP:127.0.0.1';
    await runProgram([...request.split(' '), '-keyout', key, '-out', cert]);
    const ports = await freePorts(4);
    const peerOf = (index: number) => `https://127.0.0.1:${ports[index]}`;
    const start = (index: number, ...flags: string[]) =>
      new TestProcess([
        ...[...programOf('synod', 'etcd'), `--name=${index}`, `--data-dir=${path(String(index))}`, ...flags],
        ...[
          `--initial-cluster=0=${peerOf(0)},1=${peerOf(1)}`,
          `--listen-peer-urls=${peerOf(index)}`,
          `--listen-client-urls=http://127.0.0.1:${ports[2 + index]}`,
        ],
        ...[`--peer-cert-file=${cert}`, `--peer-key-file=${key}`, `--peer-trusted-ca-file=${cert}`],
        ...[
          '--tls-max-version=TLS1.2',
          '--cipher-suites=TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256,TLS_RSA_WITH_AES_128_CBC_SHA',
        ],
      ]);
    const [open, strict] = [start(0), start(1, '--peer-cert-allowed-cn=other')];
    await strict.until('it rejects its peer', () =>
      strict.output.includes('common name that is not allowed'),
    );
    await strict.stop();
    const named = start(1, '--peer-cert-allowed-cn=other,member');
    await named.until('it serves', async () => (await fetch(`http://127.0.0.1:${ports[3]}/readyz`)).ok);
    expect([open, named].map(({ output }) => output.includes('peer-trust-wide'))).to.deep.equal([
      true,
      false,
    ]);
  });

  it('knows every flag of etcd', async () => {
    const help = await runProgram([...programOf('etcd', 'etcd'), '--help']);
    const flags = Array.from(help.matchAll(/^ {2}(--[\w-]+)/gm), ([, flag]) => `${flag}=`);
    expect(flags.length).to.be.above(100);
    expect(await runCommand(['etcd', ...flags, '--version'])).to.include({ exit: 0, stderr: '' });
  });
});
