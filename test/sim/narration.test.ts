import { expect } from 'chai';
import type { RunDiagram } from '../../src/diagram/run.js';
import { incarnation, replicaId } from '../../src/replicated-log/ids.js';
import { encodeBatch } from '../../src/replicated-log/wire.js';
import { Cuts } from '../../src/sim/narration/faults.js';
import { Members } from '../../src/sim/narration/members.js';
import { narrate } from '../../src/sim/narration/narrate.js';
import { PaxosNarrator } from '../../src/sim/narration/paxos.js';
import { simulatedEngines } from '../../src/sim/seed-result.js';
import { simulate, type Outcome } from '../../src/sim/simulate.js';
import { isExhaustive } from '../support/run-settings.js';

/** The voters change in every seventh seed. */
const seeds = isExhaustive ? [1, 2, 7] : [1];

/** Checks that the sentences of the engine `paxos` follow from those before them. */
function expectSoundPaxos({ steps }: RunDiagram): void {
  const [voted, chosen] = [new Set<number>(), new Map<number, string>()];
  for (const { text, mark, label, slots } of steps) {
    const slot = slots?.[0]?.[0] ?? -1;
    const value = /(?:^Value|has value) (\w) ?/.exec(text)?.[1];
    if (text.includes('restored from a backup')) chosen.clear();
    if (mark === 'vote') voted.add(slot);
    if (text.includes('adopts value')) expect(voted.has(slot), text).to.equal(true);
    if (mark === 'decision' && !chosen.has(slot)) chosen.set(slot, value!);
    if (value !== undefined) expect(value, text).to.equal(chosen.get(slot));
    if (label === 'applies') expect(chosen.has(slot), text).to.equal(true);
  }
  expect(chosen).not.to.be.empty;
}

for (const engine of simulatedEngines) {
  describe(`the narration of ${engine}`, () => {
    const runs: { outcome: Outcome; run: RunDiagram }[] = [];
    const options = { engine, operations: 40 };
    before(async function () {
      this.timeout(600_000);
      for (const seed of seeds) {
        const outcome = await simulate({ ...options, seed, recordedEvents: Infinity });
        runs.push({ outcome, run: narrate(outcome, outcome.recording!, '') });
      }
    });

    it('describes the same run as without a recording', async () => {
      const { traceHash, recording } = await simulate({ ...options, seed: 1 });
      expect([traceHash, recording]).to.deep.equal([runs[0]!.outcome.traceHash, undefined]);
    });

    it('has a sentence and a rule for every step', () => {
      const texts = runs.flatMap(({ run }) => run.steps.flatMap(({ text, why }) => [text, why]));
      expect(
        texts.filter((text) => !/^[A-Z\d].*\."?$/.test(text) || /undefined|NaN|\[object/.test(text)),
      ).to.deep.equal([]);
    });

    it('connects each arrival to an earlier message that was not lost', () => {
      for (const { steps } of runs.map(({ run }) => run)) {
        const arrivals = steps.filter(({ mark }) => mark === 'receive');
        const wrong = arrivals.filter(({ sentIn, label, atMs, lane }) => {
          const sent = steps[sentIn!]!;
          return sent.label !== label || sent.atMs >= atMs || (lane !== 0 && sent.lostTo!.includes(lane!));
        });
        expect(arrivals.filter(({ topic }) => topic === 'agreement')).not.to.be.empty;
        expect(wrong).to.deep.equal([]);
      }
    });

    it('shows every power cut and crash, and no arrival at a server that is down or paused', () => {
      for (const {
        run,
        outcome: { tally },
      } of runs) {
        const crashes = (tally['crashes'] ?? 0) + (tally['power cuts'] ?? 0);
        expect(run.faults.filter(({ kind }) => kind === 'down')).to.have.length.at.least(crashes);
        for (const { first, end, lanes } of run.faults.filter(
          ({ kind }) => kind === 'down' || kind === 'paused',
        )) {
          expect(
            run.steps.slice(first, end).filter(({ lane, mark }) => lane === lanes[0] && mark === 'receive'),
          ).to.deep.equal([]);
        }
      }
    });

    if (engine === 'paxos')
      it('calls one value chosen in each slot, before any replica uses it', () =>
        runs.forEach(({ run }) => expectSoundPaxos(run)));
  });
}

describe('the narration', () => {
  it('opens a failed run at its end, and states that a recording is incomplete', async () => {
    const outcome = await simulate({ engine: 'paxos', seed: 1, steps: 300, recordedEvents: 20 });
    const verdict = { kind: 'failed', check: 'one value', message: 'there are two', atMs: 1 } as const;
    const { summary, scenes, steps } = narrate({ ...outcome, verdict }, outcome.recording!, '');
    expect(outcome.recording!.events).to.have.length(20);
    expect(summary).to.match(/^There are two\..* The diagram ends after/);
    expect(scenes[0]).to.deep.equal({ title: 'The failure', step: steps.length - 1 });
  });

  it('shows a vote that was written but not synced before a crash, and counts it once', () => {
    const members = new Members();
    const voters = { decides: (_slot: number, replicas: ReadonlySet<number>) => replicas.size >= 2 };
    for (const id of [1, 2])
      members.add({ kind: 'member', host: `replica-${id}`, id: replicaId(id), voters });
    const narrator = new PaxosNarrator(members, () => undefined);
    const vote = { slot: 5, ballot: { round: 1, replica: replicaId(1) } };
    const batch = { origin: replicaId(1), incarnation: incarnation('a'), number: 1, commands: [] };
    narrator.accept({ ...vote, value: encodeBatch(batch) });
    narrator.voted('replica-1', vote);
    const afterRestart = (host: string) => narrator.recovered(host, vote).map(({ text }) => text);

    expect(afterRestart('replica-1')).to.deep.equal([]);
    expect(afterRestart('replica-2')).to.deep.equal([
      'Replica 2 recovers its vote for value A under ballot 1.1 in slot 5.',
      'Value A is chosen in slot 5: replicas 1 and 2 are a majority of its voters.',
    ]);
    expect(afterRestart('replica-2')).to.deep.equal([]);
  });

  it('names the direction of a cut', () => {
    const cuts = new Cuts(['replica-1', 'replica-2', 'replica-3']);
    const change = (from: number, to: number, by: number) => {
      cuts.change(`replica-${from}`, `replica-${to}`, by);
      return cuts.describe().note.text;
    };
    expect(change(3, 1, 1)).to.equal('Replica 1 cannot receive from replica 3.');
    expect(change(3, 2, 1)).to.equal('Replica 3 cannot send to replicas 1 and 2.');
    change(1, 3, 1);
    expect(change(3, 2, -1)).to.equal('Replica 1 is cut off from replica 3.');
  });
});
