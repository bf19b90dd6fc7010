import type { EventLog } from '../../../page/events.js';
import type { ClusterView, DevControls } from '../../../page/protocol.js';
import type { Clock } from '../../../runtime/clock.js';
import { errorMessage } from '../../../runtime/errors.js';
import type { Faults } from './faults.js';
import type { Load } from './load.js';

export interface Stage {
  readonly faults: Faults;
  readonly load: Pick<Load, 'writesPerSecond' | 'setRate' | 'verify'>;
  readonly view: () => Pick<ClusterView, 'members' | 'majority'>;
  readonly log: EventLog;
  readonly clock: Pick<Clock, 'now' | 'sleep'>;
}

/** The voters, the leader first. */
const votersOf = ({ view }: Stage) =>
  view()
    .members.filter(({ isVoter }) => isVoter)
    .sort((one, other) => Number(other.isLeader) - Number(one.isLeader));

/** Returns its caption. */
type Step = (stage: Stage) => string | Promise<string>;

const hitLeader =
  (verb: string, hit: (id: number, stage: Stage) => void): Step =>
  (stage) => {
    const { id = 1, isLeader = false } = votersOf(stage)[0] ?? {};
    hit(id, stage);
    return isLeader
      ? `The leader, replica ${id}, is ${verb}. The others elect a new one, and writes continue.`
      : `Replica ${id} is ${verb}. The others form a majority, so writes continue.`;
  };

const restore =
  (caption: string): Step =>
  ({ faults }) => {
    faults.restore();
    return caption;
  };

const killMajority: Step = (stage) => {
  for (const { id } of votersOf(stage).slice((stage.view().majority ?? 1) - 1)) stage.faults.kill(id);
  return 'More replicas are killed than the cluster tolerates. Without a majority nothing is decided, so clients wait.';
};

const verify: Step = async ({ load, log }) => {
  const { keys, outdated } = await load.verify();
  const text = `${keys} keys were read back: ${outdated === 0 ? 'none' : outdated} lost an acknowledged write.`;
  log.add(outdated === 0 ? 'other' : 'failure', text);
  return text;
};

const script: readonly (readonly [second: number, step: Step])[] = [
  [0, restore('Every write is accepted by a majority, decided, and then applied on every replica.')],
  [5, hitLeader('killed', (id, { faults }) => faults.kill(id))],
  [13, restore('It restarts from its disk and fetches the writes it missed.')],
  [
    21,
    hitLeader('cut off', (id, { faults, view }) =>
      faults.setLinksOf(
        id,
        view().members.map((member) => member.id),
        true,
      ),
    ),
  ],
  [28, restore('The links are healed. The replica could not decide anything alone, and is catching up.')],
  [33, hitLeader('paused', (id, { faults }) => faults.pause(id))],
  [38, restore('It resumes and applies what the majority decided in the meantime.')],
  [42, killMajority],
  [49, restore('They restart. The store is available as soon as a majority is running.')],
  [55, verify],
  [60, () => ''],
];

const demoWritesPerSecond = 8;

/** Why the minute cannot run; empty if it can. */
export function demoObstacle({ isDurable, members }: ClusterView): string {
  if (!isDurable) return 'The demo requires replicas with disks; these lose their state when killed.';
  if (members.filter(({ isVoter }) => isVoter).length < 3) return 'The demo requires three voters.';
  const isControlled = members.every(({ process }) => process !== undefined && process !== 'ended');
  return isControlled ? '' : 'The demo requires all members to be managed by synod dev.';
}

/** One run of the scripted minute. However it ends, it undoes its faults and its load. */
export class Demo {
  readonly #stopping = new AbortController();
  readonly #startMs: number;
  readonly #hadLoad: boolean;
  #text = '';

  constructor(
    private readonly stage: Stage,
    private readonly onEnd: () => void,
  ) {
    this.#startMs = stage.clock.now();
    this.#hadLoad = stage.load.writesPerSecond > 0;
    if (!this.#hadLoad) stage.load.setRate(demoWritesPerSecond);
    void this.#play()
      .catch((error: unknown) => stage.log.add('failure', `The demo was stopped: ${errorMessage(error)}`))
      .then(() => this.stop());
  }

  /** Undefined after the end. */
  get progress(): DevControls['demo'] {
    const second = Math.min(59, Math.floor((this.stage.clock.now() - this.#startMs) / 1000));
    return this.#stopping.signal.aborted ? undefined : { second, text: this.#text };
  }

  stop(): void {
    if (this.#stopping.signal.aborted) return;
    this.#stopping.abort();
    this.stage.faults.restore();
    if (!this.#hadLoad) this.stage.load.setRate(0);
    this.onEnd();
  }

  async #play(): Promise<void> {
    const { clock } = this.stage;
    const { signal } = this.#stopping;
    for (const [second, step] of script) {
      await clock.sleep(Math.max(0, this.#startMs + 1000 * second - clock.now()), signal);
      if (signal.aborted) return;
      this.#text = await step(this.stage);
    }
  }
}
