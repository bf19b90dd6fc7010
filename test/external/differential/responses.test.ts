import { expect } from 'chai';
import { seededRandom } from '../../../src/runtime/random.js';
import { seedsOfRun } from '../../support/exhaustive.js';
import { send, show } from './calls.js';
import { Comparison } from './comparison.js';
import { exampleLease, examplePuts, knownDifferences } from './known-differences.js';
import { startEtcd, startSynod, type Server } from './servers.js';
import { Workload } from './workload.js';

/** A run continues after this many rounds until every kind of request and error has occurred. */
const minimumRounds = 20;
const roundLimit = 1000;

describe('Synod and etcd', function () {
  // The length of a run depends on the seed and the machine. Each call and each wait has a limit of its own.
  this.timeout(0);
  const servers: Server[] = [];
  let comparison: Comparison | undefined;

  const start = async (options: Parameters<typeof startSynod>[0]): Promise<[etcd: Server, synod: Server]> => {
    servers.push(await startEtcd());
    servers.push(await startSynod(options));
    return [servers[0]!, servers[1]!];
  };

  afterEach(async () => {
    comparison?.close();
    await Promise.all(servers.splice(0).map((server) => server.close()));
  });

  for (const seed of seedsOfRun(1, 2)) {
    const engine = seed % 2 === 1 ? 'omnipaxos' : 'paxos';

    it(`respond alike to random requests, on ${engine} (seed ${seed})`, async () => {
      const origin = `SYNOD_SEED=${seed}`;
      comparison = new Comparison(...(await start({ engine })), origin);
      const workload = new Workload(comparison, seededRandom(seed));
      const { missing } = workload.coverage;
      await workload.begin();
      for (let round = 0; round < minimumRounds || (missing.size > 0 && round < roundLimit); round += 1) {
        await workload.round();
      }
      expect([...missing], `cases that did not occur with ${origin}`).to.deep.equal([]);
    });
  }

  it('still differ in each known difference', async () => {
    const [etcd, synod] = await start({});
    await Promise.all([etcd, synod].map((each) => each.client(0).leaseGrant(exampleLease)));
    for (const request of examplePuts)
      await Promise.all([etcd, synod].map((each) => each.client(0).put(request)));
    for (const { name, example } of knownDifferences) {
      const responseOf = async (server: Server): Promise<string> =>
        show((await send(server.client(0), example.call)).response);
      expect(await responseOf(etcd), name)
        .to.include(example.etcd)
        .and.not.include(example.synod);
      expect(await responseOf(synod), name)
        .to.include(example.synod)
        .and.not.include(example.etcd);
    }
  });
});
