/** Runs the same application in each language through each trouble. SYNOD_CLIENTS=go,python selects languages. */
import { expect } from 'chai';
import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { KVService } from '../../../../gen/etcdserverpb/rpc.js';
import { ShardServiceService as shards } from '../../../../gen/synod/shard/v1/shard.js';
import { failure, range } from '../../../api/etcd/etcd-client.js';
import { hangLimitMs, isExhaustive } from '../../../support/run-settings.js';
import { until } from '../../../support/until.js';
import { loggedIn, type CallMethod } from '../../../support/users.js';
import { faultyLanguage } from './faulty-program.js';
import { floodWithIds } from './flood.js';
import { Site } from './site.js';
import { patiently, startMembers, type Store } from './store.js';

const writeKinds = ['transfer', 'put', 'delete'] as const;
/** The store keeps an id for at least this time. */
const idLifeMs = 60_000;

const logIn = ({ members }: Store): Promise<CallMethod> => patiently(() => loggedIn(members.address, 'root'));

async function untilTokenEnds(call: CallMethod): Promise<void> {
  const hasEnded = async () =>
    (await failure(call(KVService.range, range('any')))).includes('invalid auth token');
  await until('the token ends', hangLimitMs, async () => (await hasEnded()) || undefined);
}

async function moveAllKeys(store: Store, group: number): Promise<void> {
  const call = await logIn(store);
  await patiently(() =>
    call(shards.move, { prefix: Buffer.from('shop/'), action: { $case: 'group', value: group } }),
  );
  await until(`the keys are in group ${group}`, hangLimitMs, async () => {
    const map = await patiently(() => call(shards.query, { version: undefined }));
    const moved = map.shards.filter(({ start }) => start.toString().startsWith('shop/'));
    return (
      (moved.length > 0 && moved.every((shard) => shard.group === group && !shard.isMoving)) || undefined
    );
  });
}

describe('the clients of all languages', () => {
  let site: Site;
  afterEach(() => site.close());

  function everydayTrouble(title: string, strike: () => Promise<void>): void {
    it(`run each write once ${title}`, async () => {
      site = new Site();
      await strike();
      await site.progress();
      expect(await site.verdict()).to.deep.equal([]);
    });
  }

  /** Each case starts four programs and a cluster, so the short form has only the most common trouble. */
  function trouble(title: string, strike: () => Promise<void>): void {
    if (isExhaustive) everydayTrouble(title, strike);
  }

  function writeSigningKey(): string {
    const path = join(site.authority.directory, 'jwt.key');
    writeFileSync(path, randomBytes(32).toString('hex'));
    return path;
  }

  const signedTokens = (ttl: string): string =>
    `--auth-token=jwt,sign-method=HS256,priv-key=${writeSigningKey()},ttl=${ttl}`;

  /** The first victim is the only member that the clients have used. */
  async function killEachMember(store: Store): Promise<void> {
    const { members } = store;
    const leader = await members.leader();
    await site.start(store, leader);
    for (const member of [leader, (leader + 1) % 3, (leader + 2) % 3]) {
      await members.daemons[member]?.stop();
      site.routeTo(store);
      await site.progress();
      await members.start([member]);
    }
  }

  trouble('despite kills', async () => {
    await killEachMember(await site.addStore('synod', 3));
  });

  trouble('despite a hung leader', async () => {
    const store = await site.addStore('synod', 3);
    const victim = await store.members.leader();
    await site.start(store, victim);
    store.members.daemons[victim]?.kill('SIGSTOP');
    await site.untilAllCall(victim);
    site.routeTo(store);
    await site.progress();
    // The member now executes the attempts that the clients have given up.
    store.members.daemons[victim]?.kill('SIGCONT');
    await store.members.daemons[victim]?.until('it serves', async () =>
      (await store.members.page(victim, '/health')).includes('"true"'),
    );
  });

  everydayTrouble('despite lost responses', async () => {
    const store = await site.addStore('synod', 3);
    await site.start(store);
    for (const kind of writeKinds) {
      await site.loseResponse(store, kind);
      await site.loseAnyResponses();
      await site.progress();
    }
  });

  trouble('despite a restart of all members', async () => {
    const store = await site.addStore('synod', 3);
    await site.start(store, 'direct');
    await store.members.stop();
    await store.members.start();
  });

  trouble('despite a lost response, and a restart that ends the tokens', async () => {
    const store = await site.addStore('synod', 3, [signedTokens('1h')]);
    await site.start(store);
    for (const kind of ['put', 'transfer'] as const)
      await site.loseResponse(store, kind, async () => {
        const call = await logIn(store);
        await store.members.stop();
        // A simple token would outlast the restart if the log still had its login.
        writeSigningKey();
        await store.members.start();
        await untilTokenEnds(call);
      });
  });

  trouble('despite expired tokens, also after a lost response', async () => {
    const store = await site.addStore('synod', 3, [signedTokens('3s')]);
    const outliveTokens = async () => untilTokenEnds(await logIn(store));
    await site.start(store);
    await outliveTokens();
    await site.progress();
    await site.loseResponse(store, 'transfer', outliveTokens);
  });

  trouble('despite a lost response, and a flood of other ids', async () => {
    const store = await site.addStore('synod', 1);
    await site.start(store);
    const startMs = performance.now();
    await site.loseResponse(store, 'transfer', async () => {
      await floodWithIds(store);
      // On a very busy machine, the flood takes so long that an unknown outcome is a true response.
      site.allowsErrors = performance.now() - startMs > idLifeMs / 2;
    });
  });

  trouble('despite a lost response, and a move of their shard', async () => {
    const [store, second] = await Promise.all([
      site.addStore('synod', 3),
      startMembers('synod', 1, site.authority),
    ]);
    const call = await logIn(store);
    await patiently(() => call(shards.allow, { prefix: Buffer.from('shop/'), depth: 1 }));
    await patiently(() => call(shards.join, { peerAddresses: second.peers.map((url) => new URL(url).host) }));
    await moveAllKeys(store, 1);
    await site.start(store);
    await site.loseResponse(store, 'transfer', () => moveAllKeys(store, 2));
    await site.progress();
    await site.loseResponse(store, 'put', () => moveAllKeys(store, 1));
    await site.progress();
    await moveAllKeys(store, 2);
  });

  trouble('or report an unknown outcome, with etcd as the server', async () => {
    site.allowsErrors = true;
    const store = await site.addStore('etcd', 3, ['--heartbeat-interval=50', '--election-timeout=500']);
    await killEachMember(store);
    for (const kind of writeKinds) await site.loseResponse(store, kind);
  });

  trouble('or report an unknown outcome, while one address changes between etcd and Synod', async () => {
    site.allowsErrors = true;
    const [etcd, synod] = await Promise.all([site.addStore('etcd', 1), site.addStore('synod', 1)]);
    await site.start(synod);
    for (const kind of ['transfer', 'put'] as const) {
      await site.loseResponse(synod, kind, () => site.routeTo(etcd));
      await site.progress();
      await site.loseResponse(etcd, kind, () => site.routeTo(synod));
      await site.progress();
    }
  });

  it('are judged by a driver that sees each fault of a bad client', async () => {
    site = new Site([faultyLanguage]);
    site.stopsAtFault = false;
    const store = await site.addStore('synod', 1);
    await site.start(store);
    for (const kind of writeKinds) await site.loseResponse(store, kind);
    const faults = (await site.verdict()).join('\n');
    for (const fault of [
      'doubled: put shop/bad/receipts/withheld-1',
      'doubled: put shop/bad/notes/withheld-2',
      'doubled: delete shop/bad/notes/withheld-3',
      'lost: put shop/bad/notes/2',
      'in place of "put shop/bad/receipts/2 ',
      'two leaders',
    ])
      expect(faults).to.include(fault);
  });
});
