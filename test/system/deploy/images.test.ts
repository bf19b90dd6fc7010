import { expect } from 'chai';
import { exitCodes } from '../../../src/cli/errors.js';
import { version } from '../../../src/bootstrap/defaults.js';
import { Lab } from './lab.js';

describe('the images', () => {
  const lab = new Lab();

  async function stop(name: string): Promise<void> {
    await lab.run(`docker stop --time 60 ${name}`);
    expect(await lab.run(`docker wait ${name}`), 'the exit code after SIGTERM').to.equal('0');
    await lab.run(`docker rm ${name}`);
  }

  before(() => lab.buildImages());

  for (const [user, flag] of Object.entries({ 1000: '', 1001: '--user 1001:0' }))
    it(`serve as user ${user}, report their health, and keep their data on the volume`, async () => {
      for (const starts of ['x', 'xx']) {
        await lab.follow('operate/deployment.md', 'Container', [
          { command: 'docker run', replace: { '--detach': `--detach ${flag}` } },
        ]);
        await lab.eventually('docker healthcheck run synod');
        await lab.run('docker exec synod synod-probe --alive');
        expect(await lab.run('docker exec synod id -u')).to.equal(user);
        await lab.run('synod append starts x');
        expect(await lab.run('synod get starts')).to.equal(starts);
        await stop('synod');
      }
      await lab.run('docker volume rm synod');
    });

  it('read a configuration file by default', async () => {
    const output = await lab.run(`docker run --rm synod:${version}; [ $? = ${exitCodes.usage} ]`);
    expect(output).to.include('/etc/synod/synod.yaml: cannot be read');
  });

  it("have the three commands of etcd's image", async () => {
    await lab.follow('start/install.md', 'Container images', [
      { command: 'etcdctl put', append: '--command-timeout 2m --dial-timeout 2m' },
    ]);
    await lab.run('docker exec trial etcdctl snapshot save /tmp/backup.db');
    await lab.run('docker exec trial etcdutl snapshot restore /tmp/backup.db --data-dir /tmp/restored');
    await stop('trial');
  });
});
