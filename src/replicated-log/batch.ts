import { encodeAuthors, type Caller } from './authors-wire.js';
import type { Incarnation, ReplicaId } from './ids.js';
import type { PeerRegistry } from './peer-registry.js';

/**
 * The value of one slot. Origin, incarnation and number identify the batch (R9): its waiting callers are matched by them,
 * never by slot or by equal bytes. A batch without commands is a no-op.
 */
export interface Batch {
  readonly origin: ReplicaId;
  readonly incarnation: Incarnation;
  readonly number: number;
  readonly commands: readonly Uint8Array[];
  /** The result of `encodeAuthors`. */
  readonly authors?: Uint8Array;
}

/** The identity of a batch, and its callers. */
export type BatchSource = Omit<Batch, 'commands'>;

/** Returns the Unix time for a new batch, or undefined while batches name no authors. */
export type BatchTime = () => number | undefined;

export const sameIdentity = (left: Batch, right: Batch): boolean =>
  left.origin === right.origin && left.incarnation === right.incarnation && left.number === right.number;

/** Exceeds the number of batches that a process creates between two starts. */
const numbersPerStart = 2 ** 32;

/**
 * The start of a count that differs from those of earlier starts. A durable replica keeps its incarnation over restarts,
 * and peers may still answer what it has sent before.
 */
export const firstNumber = ({ bootCounter }: Pick<PeerRegistry, 'bootCounter'>): number =>
  numbersPerStart * bootCounter;

/** Creates the batches of this process, each with a unique identity (R9). */
export class BatchFactory {
  readonly #registry: Pick<PeerRegistry, 'me' | 'incarnation'>;
  #lastNumber: number;

  constructor(
    registry: Pick<PeerRegistry, 'me' | 'incarnation' | 'bootCounter'>,
    private readonly timeMs?: BatchTime,
  ) {
    this.#registry = registry;
    // A batch of an earlier start may still be decided.
    this.#lastNumber = firstNumber(registry);
  }

  create(
    proposals: readonly { readonly command: Uint8Array; readonly caller?: Caller | undefined }[],
  ): Batch {
    this.#lastNumber += 1;
    const { me, incarnation } = this.#registry;
    const commands = proposals.map(({ command }) => command);
    const number = this.#lastNumber;
    const timeMs = commands.length === 0 ? undefined : this.timeMs?.();
    if (timeMs === undefined) return { origin: me, incarnation, number, commands };
    const authors = encodeAuthors({ timeMs, callers: proposals.map(({ caller }) => caller) });
    return { origin: me, incarnation, number, commands, authors };
  }
}
