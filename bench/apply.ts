import { parseArgs } from 'node:util';
import { encodeCommand } from '../src/state/parts/command.js';
import { defaultSessionParameters } from '../src/state/limits.js';
import type { ClientId } from '../src/state/operation.js';
import { KeyValueStateMachine } from '../src/state/machine.js';
import { seededRandom } from '../src/runtime/random.js';

/**
 * Time to apply a put. Each slot has a batch of them, and each session has so many writes under way. Usage:
 * node build/bench/apply.js [--json] [--keys n] [--value-bytes n]
 */
const { values } = parseArgs({
  options: {
    json: { type: 'boolean', default: false },
    keys: { type: 'string', default: '10000' },
    'value-bytes': { type: 'string', default: '256' },
  },
});
const keys = Number(values.keys);
const value = 'v'.repeat(Number(values['value-bytes']));
const roundCommands = 200_000;
const cases = [
  { batch: 64, sessions: 64, underWay: 1 },
  { batch: 256, sessions: 256, underWay: 1 },
  { batch: 64, sessions: 1, underWay: 64 },
  { batch: 256, sessions: 1, underWay: 256 },
  { batch: 256, sessions: 1, underWay: 1024 },
  { batch: 256, sessions: 16, underWay: 1024 },
];

type Case = (typeof cases)[number];

class Load {
  readonly #random = seededRandom(1);
  readonly #state = new KeyValueStateMachine({ sessionParameters: defaultSessionParameters });
  readonly #clients: readonly ClientId[];
  #slot = 0;
  #writes = 0;

  constructor(private readonly load: Case) {
    this.#clients = Array.from({ length: load.sessions }, () => {
      const [opened] = this.#state.apply(this.#slot++, [
        encodeCommand({ kind: 'open-session', idOffset: 1 }),
      ]);
      if (opened?.kind !== 'session-opened') throw new Error('no session');
      return opened.clientId;
    });
  }

  /** Returns the microseconds a put. */
  round(commands: number): number {
    const batches: Uint8Array[][] = [];
    for (let encoded = 0; encoded < commands; encoded += this.load.batch) {
      batches.push(Array.from({ length: this.load.batch }, () => this.#nextPut()));
    }
    const start = performance.now();
    for (const batch of batches) {
      for (const { kind } of this.#state.apply(this.#slot++, batch)) {
        if (kind !== 'put') throw new Error(`the result is ${kind}`);
      }
    }
    return ((performance.now() - start) * 1000) / (batches.length * this.load.batch);
  }

  #nextPut(): Uint8Array {
    const { sessions, underWay } = this.load;
    const clientId = this.#clients[this.#writes % sessions];
    if (clientId === undefined) throw new Error('no session');
    const sequence = Math.floor(this.#writes / sessions) + 1;
    this.#writes += 1;
    return encodeCommand({
      kind: 'write',
      session: { clientId, sequence, acknowledgedThrough: Math.max(0, sequence - underWay) },
      operation: { kind: 'put', key: `item/${String(this.#random.below(keys)).padStart(11, '0')}`, value },
    });
  }
}

for (const load of cases) {
  const running = new Load(load);
  running.round(Math.max(keys, roundCommands / 4));
  const [first, median] = [
    running.round(roundCommands),
    running.round(roundCommands),
    running.round(roundCommands),
  ].sort((one, other) => one - other);
  const microseconds = Number((median ?? first ?? NaN).toFixed(2));
  console.log(
    values.json
      ? JSON.stringify({ ...load, microseconds })
      : `batches of ${load.batch}, ${load.sessions} sessions with ${load.underWay} writes in progress: ${microseconds} µs per put`,
  );
}
