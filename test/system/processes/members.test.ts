import { expect } from 'chai';
import { rm } from 'node:fs/promises';
import { peerAddressOf } from '../../../src/server/addresses.js';
import { runClient } from '../../support/run-client.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { engineOfRun } from './engines.js';
import { MemberCluster, removedCode } from './member-cluster.js';

describe(`A replica that is lost (${engineOfRun})`, () => {
  let cluster: MemberCluster;
  beforeEach(async () => {
    cluster = await MemberCluster.start(engineOfRun);
  });
  afterEach(() => cluster.close());

  it('is shown with the next step, and without rejected messages, when a learner has taken its address', async () => {
    const status = async (...words: string[]) =>
      (await runClient(['status', ...words, '--endpoints', cluster.addressOf(1)])).stdout.replaceAll(
        /\s+/g,
        ' ',
      );
    await cluster.kill(3);
    await cluster.join(4, cluster.addressOf(2), cluster.addressOf(3));
    await until(
      'replica 3 counts as silent, and its messages are rejected',
      hangLimitMs,
      async () =>
        /3 has not responded.*rejected by replica 3.*wrongReceiver/.exec(await status('--wide')) ?? undefined,
    );
    expect(await status())
      .to.include(
        'Replica 4 has taken its address. To complete the replacement, run: `synod member replace 3 --with 4`',
      )
      .and.not.to.match(/Restart|rejected|arrived/);
    await cluster.changes('replace', '3', '--with', '4');
    expect(await status()).not.to.match(/rejected|arrived/);
  });

  it('is replaced without its directory, and refused when it returns', async () => {
    await cluster.kill(3);
    await rm(cluster.dataOf(3), { recursive: true });
    const forgetful = await cluster.startFounder(3).exited;
    expect(forgetful.exit).to.equal(78);
    expect(forgetful.stderr).to.match(/`synod serve --join` .* `synod member replace 3`\n$/);

    await until('replica 3 counts as silent', hangLimitMs, async () =>
      (await cluster.list()).members.find(({ id, inContact }) => id === 3 && !inContact),
    );
    await cluster.refuses(/no learner .*`synod serve --join`/, 'replace', '3');
    await cluster.refuses(
      /replica 3 is not responding, .*; remove or replace replica 3 first\n$/,
      'remove',
      '2',
    );
    await cluster.join(4, cluster.addressOf(2));
    await cluster.refuses(/replica 3 is not responding, .*; replace replica 3 instead\n$/, 'add', '4');
    const replaced = await cluster.member('replace', '3');
    expect(replaced.stdout).to.match(
      /replica 3 has been removed: .* data directory are no longer needed\. 3 voters: tolerates 1 failure\n$/,
    );
    const late = await cluster.startFounder(3).exited;
    expect(late.exit).to.equal(removedCode);
    expect(late.stderr).to.match(/replica 3 was removed from the cluster, which is in epoch 1\. /);

    // Another one keeps its directory, but is away while it is replaced.
    await cluster.serves(1, 2, 4);
    await cluster.kill(1);
    await cluster.join(5, peerAddressOf(cluster.addressOf(4)));
    expect((await cluster.member('replace', '1')).exitCode).to.equal(0);
    const returned = await cluster.startFounder(1).exited;
    expect(returned.exit).to.equal(removedCode);
    expect(returned.stderr).to.match(/replica 1 was removed from the cluster/);
    await cluster.serves(2, 4, 5);
    await cluster.checkWrites();
  });
});
