import { expect } from 'chai';
import { existsSync } from 'node:fs';
import { copyFile, mkdir, readFile, writeFile } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { parse, parseAllDocuments } from 'yaml';
import { defaultTrailBytes, version } from '../../../../src/bootstrap/defaults.js';
import { peerRoleOf } from '../../../../src/tls/peer-role.js';
import { runProgram } from '../../../support/etcd-members.js';
import { stopProcesses, TestProcess } from '../../../support/process.js';
import { runCommand, RunningCommand } from '../../../system/processes/command.js';
import {
  temporaryDirectory,
  type TemporaryDirectory,
} from '../../../system/processes/temporary-directory.js';
import { kubeadm, nodeAddress, startApiServer } from './control-plane.js';

interface Container {
  readonly args: string[];
  readonly command: string[];
  readonly env: { readonly name: string; readonly value?: string }[];
}

interface Rendered {
  readonly kind: string;
  readonly data: Record<string, string>;
  readonly spec: {
    readonly template: { readonly spec: { readonly containers: Container[] } };
    readonly uris?: string[];
  };
}

interface Values {
  readonly storage: Record<'data' | 'backups', { readonly size: string }>;
  readonly settings: { readonly 'backup-keep'?: number };
}

const chart = 'deploy/chart';
const everything =
  's3.bucket=b,s3.secret=s,restore.from=s3,restore.pod=2,restore.history=ab,restore.discard=cd,settings.backup-keep=48';
const withOperators = `${everything},issuer.name=ca,monitoring.enabled=true`;

describe('the Helm chart', () => {
  let directory: TemporaryDirectory;
  before(async () => (directory = await temporaryDirectory()));
  after(async () => {
    await stopProcesses();
    await directory.remove();
  });

  const helm = (...words: string[]) =>
    new TestProcess([resolve('build/apps/helm/bin/helm'), ...words], { HOME: directory.path }).exited;
  const template = (values: string) => helm('template', 'db', chart, '--set', `image=synod,${values}`);

  async function rendered(values: string, kind: string): Promise<Rendered[]> {
    const { exit, stdout, stderr } = await template(values);
    expect(exit, stderr).to.equal(0);
    return parseAllDocuments(stdout)
      .map((document) => document.toJS() as Rendered | null)
      .flatMap((object) => (object?.kind === kind ? [object] : []));
  }

  const podOf = async (values: string, kind = 'StatefulSet') =>
    (await rendered(values, kind))[0]!.spec.template;
  /** The arguments of a container, with its mounts below the directory of the test. */
  const argumentsOf = async (values: string, kind?: string) =>
    (await podOf(values, kind)).spec.containers[0]!.args.map((word) =>
      word.replace('$(POD_INDEX)', '2').replace(/(?<=^|=)\/(?=etc|var|tmp)/, `${directory.path}/`),
    );

  it('has the version of Synod, and passes helm lint', async () => {
    expect(parse(await readFile(`${chart}/Chart.yaml`, 'utf8'))).to.include({ version });
    for (const values of ['members=3', everything, withOperators]) {
      const { exit, stdout } = await helm('lint', '--strict', chart, '--set', `image=synod,${values}`);
      expect(exit, stdout).to.equal(0);
    }
  });

  it('renders the same at every run, and no Secret', async () => {
    expect((await template(everything)).stdout).to.equal((await template(everything)).stdout);
    expect(await rendered(everything, 'Secret')).to.deep.equal([]);
  });

  it('restarts the pods for new settings, but not for another number of members', async () => {
    const pod = await podOf('members=3');
    expect(await podOf('members=5')).to.deep.equal(pod);
    expect(await podOf('settings.backup-keep=48')).not.to.deep.equal(pod);
  });

  it('passes large numbers on with all their digits', async () => {
    const file = join(directory.path, 'numbers.yaml');
    await writeFile(
      file,
      'restore: { from: backups, pod: 1, at: 330129363281921 }\nsettings: { max-txn-ops: 1000000 }',
    );
    const { stdout } = await helm('template', 'db', chart, '--set', 'image=synod', '--values', file);
    expect(stdout).to.include('--restore-at=330129363281921"').and.include(':1000000}');
  });

  it('names the pod that restores only if one is given, or has the file or the download', async () => {
    const flagsOf = async (values: string) =>
      (await argumentsOf(values)).filter((word) => /^--restore-(on|ignore)/.test(word));
    expect(await flagsOf('restore.from=backups')).to.deep.equal([]);
    expect(await flagsOf('restore.from=backups,restore.pod=3')).to.deep.equal(['--restore-on=3']);
    expect(await flagsOf('restore.from=s3,s3.bucket=b,s3.secret=s')).to.deep.equal(['--restore-on=1']);
    expect(await flagsOf('restore.from=/tmp/file,restore.ignoreArchive=true')).to.deep.equal([
      '--restore-on=1',
      '--restore-ignore-archive',
    ]);
  });

  it('has room for the backups of a store at its quota, for the next one and for the trail', async () => {
    const { storage, settings } = parse(await readFile(`${chart}/values.yaml`, 'utf8')) as Values;
    const quotaGiB = Number.parseInt(storage.data.size) / 5;
    const backupCount = (settings['backup-keep'] ?? 24) + 1;
    expect(backupCount * quotaGiB + defaultTrailBytes / 2 ** 30).to.be.below(
      Number.parseInt(storage.backups.size),
    );
  });

  for (const [values, advice] of Object.entries({
    'image=': 'set image',
    'members=2': 'members',
    'replicas=5': 'replicas',
    'storage.data.size=10': 'size',
    'issuer.kind=Issuer': 'name',
    's3.bucket=b': 'set both',
    'settings.data-dir=/data': 'sets data-dir itself',
    'settings.backup-archive=false': 'sets backup-archive itself',
    'restore.from=s3': 'needs s3.bucket',
    'restore.from=backup': 'from',
    'restore.pod=2': 'needs restore.from',
    'restore.from=backups,restore.ignoreArchive=true': 'needs the path of a file',
    'restore.from=backups,restore.pod=4': 'must not exceed',
    'restore.from=/tmp/file,restore.at=14:05': 'only one moment',
  }))
    it(`refuses ${values}`, async () => {
      const { exit, stderr } = await template(values);
      expect(exit).to.equal(1);
      expect(stderr.slice(stderr.indexOf('Error:'))).to.include(advice);
    });

  it('has the alerts and the dashboard of deploy/monitoring, and a peer certificate for cert-manager', async () => {
    const [rule] = await rendered(withOperators, 'PrometheusRule');
    expect(rule!.spec).to.deep.equal(parse(await readFile('deploy/monitoring/alerts.yaml', 'utf8')));
    const dashboards = (await rendered(withOperators, 'ConfigMap')).flatMap(
      ({ data }) => data['synod.json'] ?? [],
    );
    expect(dashboards).to.deep.equal([await readFile('deploy/monitoring/dashboard.json', 'utf8')]);
    const uris = (await rendered(withOperators, 'Certificate')).flatMap(({ spec }) => spec.uris ?? []);
    expect(uris.map((uri) => peerRoleOf({ subjectAltName: `URI:${uri}` } as never))).to.deep.equal([
      'synod://db.default/peer',
    ]);
    expect(await rendered(withOperators, 'Job')).to.deep.equal([]);
  });

  it('has a container that copies the backups to S3, reports whether there are any, and fetches them for a restore', async () => {
    const root = join(directory.path, 's3');
    const moved = (text: string, pod: string) =>
      text.replaceAll(/(?<=[ =])\/(?=etc|var|tmp)/g, `${root}/${pod}/`);
    const PATH = `${resolve('build/apps/bucket/newest/bin')}:${process.env['PATH']}`;
    await mkdir(join(root, 'buckets/b'), { recursive: true });
    const endpoint = '127.0.0.1:9000';
    const bucket = new TestProcess(['rclone', 'serve', 's3', join(root, 'buckets'), `--addr=${endpoint}`], {
      PATH,
    });
    await bucket.printed('stderr', /Starting s3 server/);
    const [{ data }] = (await rendered(everything, 'ConfigMap')) as [Rendered];
    const [{ env }, { command }] = (await podOf(everything)).spec.containers as [Container, Container];
    const report = env.find(({ name }) => name === 'SYNOD_OFFSITE_REPORT')?.value;
    expect(report).to.be.a('string');
    const backup = 'synod-c-1-2027-01-01T000000.000Z.db';

    async function startContainer(pod: string, files: Record<string, string>): Promise<TestProcess> {
      const mounted = {
        'tmp/.keep': '',
        'etc/synod/synod-s3': data['synod-s3']!,
        'etc/synod/s3.conf': moved(data['s3.conf']!, pod),
        'etc/synod-s3/passphrase': 'secret',
        ...files,
      };
      for (const [name, content] of Object.entries(mounted)) {
        await mkdir(dirname(join(root, pod, name)), { recursive: true });
        await writeFile(join(root, pod, name), content);
      }
      const secret = { RCLONE_S3_PROVIDER: 'Rclone', RCLONE_S3_ENDPOINT: `http://${endpoint}` };
      const variables = {
        PATH,
        POD_INDEX: pod,
        BUCKET: 'b',
        SYNOD_S3_CONFIG: join(root, pod, 'etc/synod/s3.conf'),
      };
      return new TestProcess(
        command.map((word) => moved(word, pod)),
        { ...secret, ...variables },
        { ownGroup: true },
      );
    }

    const containers: TestProcess[] = [];
    async function reportOf(pod: string, files: Record<string, string> = {}): Promise<string> {
      const container = await startContainer(pod, files);
      containers.push(container);
      await container.until('it has reported', () => existsSync(join(root, pod, report!)));
      return readFile(join(root, pod, report!), 'utf8');
    }

    try {
      expect(await reportOf('3')).to.equal('');
      expect(await reportOf('1', { [`var/backups/synod/${backup}`]: 'content' })).to.include('b has backups');
      expect(await reportOf('4', { 'etc/synod-s3/passphrase': 'wrong' })).to.include('decrypts no backup');
      expect(await reportOf('2')).to.include('restore.from=s3');
      await containers.at(-1)!.until('it has downloaded', () => existsSync(join(root, '2/tmp/downloaded')));
      expect(await readFile(join(root, '2/tmp/downloaded', backup), 'utf8')).to.equal('content');
      expect(existsSync(join(root, '1/tmp/downloaded'))).to.equal(false);
    } finally {
      for (const container of containers) container.killGroup('SIGTERM');
    }
  });

  describe('with an API server', () => {
    const environment = { KUBERNETES_SERVICE_HOST: nodeAddress, KUBERNETES_SERVICE_PORT: '6443' };
    let api: Awaited<ReturnType<typeof startApiServer>>;

    before(async () => {
      await kubeadm(directory.path);
      const store = new RunningCommand(['serve', '--id', '1', '--peers', '1=127.0.0.1:2479', '--in-memory']);
      await store.printed('stdout', /replica 1/);
      api = await startApiServer(directory.path, ['--etcd-servers=http://127.0.0.1:2379']);
      // No controller runs, and a pod needs this account.
      await runProgram(api.kubectl('create serviceaccount default'));
      await runProgram(
        api.kubectl(
          'label namespace default pod-security.kubernetes.io/enforce=restricted pod-security.kubernetes.io/warn=restricted',
        ),
      );
    });

    /** Returns the flag for the files that the kubelet gives to a pod. */
    async function credentialsOf(account: string): Promise<string> {
      const path = join(directory.path, account);
      await mkdir(path, { recursive: true });
      await copyFile(join(directory.path, 'pki/ca.crt'), join(path, 'ca.crt'));
      await writeFile(join(path, 'token'), await runProgram(api.kubectl(`create token ${account}`)));
      await writeFile(join(path, 'namespace'), 'default');
      return `--service-account-dir=${path}`;
    }

    it('is accepted with all its hooks, under the restricted Pod Security Standard', async () => {
      const file = join(directory.path, 'rendered.yaml');
      await writeFile(file, (await template(everything)).stdout);
      await runProgram(api.kubectl(`apply --validate=strict --warnings-as-errors -f ${file}`));
    });

    it('lets its job create the Secrets, with which the flags of a pod are valid', async () => {
      const job = [...(await argumentsOf(everything, 'Job')), await credentialsOf('db-certificates')];
      expect(await runCommand(job, { environment })).to.include({ exit: 0, stderr: '' });
      for (const name of ['server', 'peer']) {
        const { data } = JSON.parse(
          await api.call('GET', `/api/v1/namespaces/default/secrets/db-${name}`),
        ) as Rendered;
        const path = join(directory.path, 'etc/synod-tls', name);
        await mkdir(path, { recursive: true });
        for (const [key, value] of Object.entries(data)) await writeFile(join(path, key), value, 'base64');
      }
      const file = join(directory.path, 'etc/synod/synod.yaml');
      await mkdir(join(directory.path, 'etc/synod'));
      for (const values of ['members=3', 'restore.from=/tmp/file', everything]) {
        await writeFile(file, (await rendered(values, 'ConfigMap'))[0]!.data['synod.yaml']!);
        const flags = (await argumentsOf(values)).slice(2);
        const { exit, stderr } = await runCommand(['config', 'check', file, '--', ...flags], { environment });
        expect(exit, stderr).to.equal(0);
      }
    });

    it('lets a pod read the number of members', async () => {
      const words = [...(await argumentsOf(everything)), '--id=4', await credentialsOf('db')];
      const peers = [1, 2, 3, 4, 5].map((id) => `${id}=127.0.0.1:${7200 + id}`);
      const pod = new RunningCommand(
        [...words, `--peers=${peers.join()}`, '--peer-listen=127.0.0.1:7204'],
        environment,
      );
      await pod.printed('stderr', /is not among the 3 members/);
      await runProgram(api.kubectl('annotate --overwrite statefulset db synod/members=5'));
      await pod.printed('stderr', /a new cluster needs an answer/);
      expect(await (await fetch('http://127.0.0.1:7301/health?voter=true')).text()).to.include(
        'needs an answer',
      );
    });

    it('lets a pod see whether its namespace is deleted', async () => {
      const asPod = 'get namespace default --as=system:serviceaccount:default:db';
      expect(await runProgram(api.kubectl(asPod))).to.include('Active');
    });

    it('is installed, upgraded and uninstalled by Helm', async () => {
      const common = [api.config, '--namespace=other', '--no-hooks'];
      for (const words of [
        ['install', 'db', chart, '--create-namespace', '--set=image=synod'],
        ['upgrade', 'db', chart, `--set=image=synod:next,members=5,${everything}`],
        ['uninstall', 'db'],
      ]) {
        const { exit, stderr } = await helm(...words, ...common);
        expect(exit, stderr).to.equal(0);
      }
    });
  });
});
