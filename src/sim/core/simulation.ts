import { seededRandom, type Random } from '../../runtime/random.js';
import { Network, type NetworkConditions } from '../network/network.js';
import { Counters } from './counters.js';
import { SimulatedProcess } from './process.js';
import { Recording } from './recording.js';
import { TraceHash } from './trace.js';
import { VirtualTime } from './virtual-time.js';

/** An invariant violation and the monitor that detected it. */
export interface Violation {
  readonly check: string;
  readonly message: string;
  readonly atMs: number;
}

export interface SimulationSettings {
  readonly seed: number;
  readonly networkConditions: NetworkConditions;
  /** Maximum deviation of process clocks from simulated time; 0.05 is 5 %. */
  readonly clockDrift: number;
  /** Default true. A run without a trace has the same events, and is faster. */
  readonly hasTrace?: boolean | undefined;
  /** Called for each line of the trace. */
  readonly onTraceLine?: ((line: string) => void) | undefined;
  /** Records up to this many events; default none. */
  readonly recordedEvents?: number | undefined;
}

/** Shared context of one simulated run: time, network, randomness, trace, counters and the first violation. */
export class Simulation {
  readonly time = new VirtualTime();
  readonly trace: TraceHash | undefined;
  readonly recording: Recording | undefined;
  readonly network: Network;
  readonly counters = new Counters();
  readonly #options: SimulationSettings;
  #violation: Violation | undefined;
  /** The process that ran in the current step. */
  #active: SimulatedProcess | undefined;

  constructor(options: SimulationSettings) {
    this.#options = options;
    this.trace = options.hasTrace === false ? undefined : new TraceHash(options.onTraceLine);
    const { recordedEvents } = options;
    this.recording = recordedEvents === undefined ? undefined : new Recording(this.time, recordedEvents);
    this.network = new Network({
      recording: this.recording,
      time: this.time,
      random: this.randomFor('network'),
      trace: this.trace,
      conditions: options.networkConditions,
    });
  }

  get clockDrift(): number {
    return this.#options.clockDrift;
  }

  /** The first violation detected. */
  get violation(): Violation | undefined {
    return this.#violation;
  }

  /** Returns an independent random stream per purpose, so that one component's draws do not affect another's. */
  randomFor(purpose: string): Random {
    return seededRandom(deriveSeed(this.#options.seed, purpose));
  }

  /** Creates a process whose clock runs at its own rate. */
  newProcess(name: string): SimulatedProcess {
    const { clockDrift } = this.#options;
    return new SimulatedProcess({
      time: this.time,
      name,
      clockRate: 1 + this.randomFor(`clock of ${name}`).between(-clockDrift, clockDrift),
      onTimer: (process, order) => this.trace?.add(`${this.time.nowMs.toFixed(3)} timer ${process} ${order}`),
      onActivity: (process) => (this.#active = process),
    });
  }

  /** Records a violation. Only the first one is kept. */
  reportViolation(check: string, message: string): void {
    this.trace?.add(`violation ${check}: ${message}`);
    this.#violation ??= { check, message, atMs: this.time.nowMs };
  }

  /** Runs the next event. Returns false if no event is left. */
  step(): Promise<boolean> {
    this.#active = undefined;
    return this.time.step();
  }

  /** Whether the last event ran in this process. */
  hasRun(process: SimulatedProcess | undefined): boolean {
    return process !== undefined && process === this.#active;
  }
}

/** Derives a 32-bit seed from a seed and a text. FNV-1a needs the final mix because the texts differ in few bits. */
export function deriveSeed(seed: number, text: string): number {
  let hash = 0x811c9dc5 ^ seed;
  for (let index = 0; index < text.length; index += 1) {
    hash = Math.imul(hash ^ text.charCodeAt(index), 0x01000193);
  }
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return (hash ^ (hash >>> 16)) >>> 0;
}
