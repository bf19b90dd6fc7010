import { expect } from 'chai';
import { fileURLToPath } from 'node:url';
import type { SeedReply, SeedRequest } from '../../../src/cli/sim/request.js';
import { processLivesCheck, SeedProcess } from '../../../src/cli/sim/worker-pool.js';

const path = fileURLToPath(new URL('./scripted-worker.js', import.meta.url));

const requestOf = (seed: number): SeedRequest => ({
  engine: 'paxos',
  seed,
  replicas: 3,
  operations: 208,
  isRepeated: false,
  isExplained: false,
  isTraced: false,
});

describe('SeedProcess', () => {
  let seeds: SeedProcess;
  beforeEach(() => {
    seeds = new SeedProcess({ printsTrace: false, path });
  });
  afterEach(() => seeds.close());

  const verdictOf = async (seed: number): Promise<SeedReply['result']['verdict'] | undefined> =>
    (await seeds.run(requestOf(seed)))?.result.verdict;

  it('simulates one seed after the other', async () => {
    for (const seed of [10, 11, 12]) {
      const reply = await seeds.run(requestOf(seed));
      expect(reply).to.have.nested.property('result.seed', seed);
      expect(reply).to.deep.include({ violation: null, stderr: '' });
    }
  });

  const crashes: readonly (readonly [string, number, RegExp, RegExp])[] = [
    ['a rejection is unhandled', 1, /exited with code 1: TypeError: unhandled/, /at misbehave/],
    ['the code throws', 2, /exited with code 1: RangeError: it threw$/, /at misbehave/],
    ['the process exits', 4, /exited with code 7$/, /^$/],
    ['the process is killed', 5, /was killed by SIGTERM$/, /^$/],
  ];
  for (const [name, seed, message, stderr] of crashes) {
    it(`reports a failed seed if ${name}, and continues with the next`, async () => {
      const reply = await seeds.run(requestOf(seed));
      expect(reply?.result.verdict).to.include({ kind: 'failed', check: processLivesCheck });
      expect(reply?.result.verdict).to.have.property('message').that.matches(message);
      expect(reply?.stderr).to.match(stderr);
      expect(await verdictOf(10)).to.deep.equal({ kind: 'passed' });
    });
  }

  it('reports a failed seed after a timeout', async () => {
    const reply = await seeds.run(requestOf(3), 200);
    expect(reply?.result.verdict)
      .to.have.property('message')
      .that.equals('the process timed out after 0.2 s of real time');
    expect(await verdictOf(10)).to.deep.equal({ kind: 'passed' });
  });

  it('returns undefined once closed', async () => {
    const pending = verdictOf(3);
    seeds.close();
    expect(await pending).to.equal(undefined);
    expect(await verdictOf(10)).to.equal(undefined);
  });
});
