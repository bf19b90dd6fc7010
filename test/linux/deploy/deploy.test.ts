import { expect } from 'chai';
import { execFileSync } from 'node:child_process';
import { mkdirSync, readdirSync, readFileSync, symlinkSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { exitCodes } from '../../../src/cli/errors.js';
import { splitWords } from '../../../src/cli/shell/words.js';
import { version } from '../../../src/server/defaults.js';
import { runCommandLine } from '../../cli/fake-terminal.js';
import { commandPath } from '../../processes/command.js';
import { temporaryDirectory, type TemporaryDirectory } from '../../processes/temporary-directory.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { linesIn } from '../docs/pages.js';
import { RoutedHosts } from '../network.js';
import { run } from '../run.js';
import { Image } from './image.js';
import { KubernetesModel } from './kubernetes-model.js';
import { resourcesIn } from './manifest.js';

const page = 'docs/deployment.md';
const tag = `synod:${version}`;
const wordsAfter = (word: string, line: string) => splitWords(line.split(` ${word} `)[1]!);

describe('deploy/', function () {
  this.timeout(300_000);
  const [dockerBuild = '', dockerRun = ''] = linesIn(page, 'Container');
  let directory: TemporaryDirectory;
  let image: Image;

  before(async () => {
    directory = await temporaryDirectory();
    const { path } = directory;
    for (const name of ['package.json', 'package-lock.json', '.npmrc', 'deploy'])
      symlinkSync(resolve(name), join(path, name));
    symlinkSync(commandPath, join(path, 'synod'));
    mkdirSync(join(path, 'build'));
    run('npm', 'pack', '--silent', '--ignore-scripts', '--pack-destination', join(path, 'build'));
    image = await Image.build(wordsAfter('--file', dockerBuild)[0]!, path, join(path, 'root'));
  });
  after(() => directory.remove());

  describe('the container', () => {
    it('serves, reports its health, stops on SIGTERM, and keeps its data on the volume', async () => {
      const volume = join(directory.path, 'volume');
      mkdirSync(volume);
      const mounts = { [wordsAfter('--volume', dockerRun)[0]!.split(':')[1]!]: volume };
      const health = () => image.start(image.commands.get('HEALTHCHECK')!).exitCode;
      const client = (...words: string[]) => runCommandLine([...words, '--timeout', '1m']);
      for (const value of ['x\n', 'xx\n']) {
        expect(await health()).to.equal(1);
        const container = image.start([...image.commands.get('ENTRYPOINT')!, ...wordsAfter(tag, dockerRun)], {
          mounts,
        });
        try {
          await client('append', 'starts', 'x');
          expect((await client('get', 'starts')).stdout, container.output).to.equal(value);
          await until('it is healthy', hangLimitMs, async () => (await health()) === 0 || undefined);
        } finally {
          await container.stop();
        }
        await container.succeeded();
      }
    });

    it('reads a configuration file by default', async () => {
      const container = image.start(['ENTRYPOINT', 'CMD'].flatMap((name) => image.commands.get(name)!));
      expect(await container.exitCode).to.equal(exitCodes.usage);
      expect(container.output).to.include('/etc/synod/synod.yaml: cannot be read');
    });
  });

  /** The test of the commands in docs/ runs the command line of the unit on three hosts. */
  describe('the systemd unit', () => {
    it('passes systemd-analyze verify without a warning', async () => {
      const verify = ['systemd-analyze', 'verify', '--recursive-errors=no', '/units/synod.service'];
      const mounts = { '/units': resolve('deploy/systemd'), '/run': directory.path, '/tmp': directory.path };
      expect(await image.start(verify, { mounts }).succeeded()).not.to.include('synod');
    });

    it('does not restart a replica that needs an operator', () => {
      const codes = [exitCodes.usage, exitCodes.storage, exitCodes.directory, exitCodes.removed];
      const unit = readFileSync('deploy/systemd/synod.service', 'utf8');
      expect(unit).to.include(`\nRestartPreventExitStatus=${codes.join(' ')}\n`);
    });
  });

  describe('the Kubernetes manifests', () => {
    const files = readdirSync('deploy/kubernetes')
      .filter((name) => name.endsWith('.yaml'))
      .map((name) => `deploy/kubernetes/${name}`);
    const resources = files.flatMap(resourcesIn);

    it('match the schemas', () => {
      const flags = ['--strict', '--kubernetes-version', '1.31'];
      const report = execFileSync('build/linux/venv/bin/kubernetes-validate', [...flags, ...files], {
        encoding: 'utf8',
      });
      // An unknown kind is only a warning.
      expect(report.match(/ passed for /g), report).to.have.length(resources.length);
    });

    it('name the image, and select its pods', () => {
      const { metadata, spec } = resources.find((each) => each.kind === 'StatefulSet')!.spec.template;
      expect([spec.containers[0].image, wordsAfter('--tag', dockerBuild)[0]]).to.deep.equal([tag, tag]);
      for (const resource of resources) {
        if (resource.kind === 'Service') expect(metadata.labels).to.include(resource.spec.selector);
        if (resource.kind === 'PodDisruptionBudget')
          expect(metadata.labels).to.include(resource.spec.selector.matchLabels);
      }
    });
  });

  /** Each test continues with the cluster of the previous one. */
  describe('the StatefulSet', () => {
    let network: RoutedHosts;
    let model: KubernetesModel;

    before(() => {
      network = new RoutedHosts(12);
      model = new KubernetesModel(image, network, directory.path);
    });
    afterEach(function () {
      if (this.currentTest?.isFailed()) console.log(model.logs);
    });
    after(async () => {
      await model.deletePods();
      network.remove();
    });

    async function follow(section: string): Promise<void> {
      for (const line of linesIn(page, section)) {
        if (line.startsWith('kubectl ')) await model.kubectl(line);
        else execFileSync('sh', ['-c', line], { cwd: directory.path, stdio: 'pipe' });
      }
    }
    const expectData = async () =>
      expect(await model.exec('synod-3', 'synod', 'get', 'greeting', '--timeout', '1m')).to.match(/^hello$/m);

    it('forms a cluster', async () => {
      await follow('Kubernetes');
      await expectData();
    });

    it('takes back a pod that lost its volume, as a new voter', async () => {
      await follow('A pod lost its volume');
      const members = await model.exec('synod-3', 'synod', 'member', 'list', '--json');
      expect(members).to.include('"ids":[1,2,4]');
    });

    it('restarts one pod after the other at new addresses', async () => {
      await follow('Restart the pods');
      await expectData();
    });

    it('has a pod that is alive but not ready without a majority', async () => {
      await model.deletePods(['synod-1', 'synod-2']);
      await until(
        'it is not ready',
        hangLimitMs,
        async () => !(await model.passes('synod-3', 'readinessProbe')) || sleep(250, undefined),
      );
      expect(await model.passes('synod-3', 'livenessProbe')).to.equal(true);
    });

    it('returns with its data after all pods were gone', async () => {
      await model.deletePods();
      await model.createPods();
      await model.untilReady();
      await expectData();
    });
  });
});
