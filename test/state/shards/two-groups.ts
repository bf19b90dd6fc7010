import {
  Phase,
  Step,
  type MapChange,
  type Move,
  type MoveStep,
  type ShardCommand,
} from '../../../gen/synod/shard/v1/state.js';
import { mapCommand } from '../../../src/replica/shards/local-group.js';
import { encodeCommand } from '../../../src/state/parts/command.js';
import { defaultSessionParameters } from '../../../src/state/limits.js';
import type { Command, Result } from '../../../src/state/operation.js';
import { mapOf } from '../../../src/state/shards/map-versions.js';
import { PieceReader } from '../../../src/state/shards/pieces.js';
import { session, writeCommand } from '../../support/commands.js';
import { applyNext, chunksOf, install, smallMachine } from '../../support/key-value-states.js';

const newMachine = () =>
  smallMachine({
    sessionParameters: defaultSessionParameters,
    historyLimits: { historyBytes: 2 ** 30, chunkBytes: 300 },
  });

export const groupNamed = (clusterId: string) => ({
  number: 0,
  clusterId,
  peerAddresses: ['peer'],
  clientAddresses: [],
  isDraining: false,
});

/** The state of one group. By default, it is replaced by its own snapshot after each command for shards. */
export class GroupState {
  state = newMachine();
  reloads = true;
  #sequence = 0;

  constructor() {
    this.apply({ kind: 'open-session', idOffset: 0 });
  }

  get store() {
    return this.state.versions;
  }

  get map() {
    return mapOf(this.state.administration.sharding);
  }

  apply(command: Command) {
    this.state.check(encodeCommand(command));
    return applyNext(this.state, command);
  }

  shard(command: ShardCommand) {
    const { result } = this.apply({ kind: 'shard', command }) as Extract<Result, { kind: 'sharded' }>;
    if (this.reloads) this.state = install(newMachine(), chunksOf(this.state));
    return result;
  }

  change(kind: MapChange['kind']) {
    return this.shard(mapCommand(kind, groupNamed('one'))).problem;
  }

  step(move: Move, step: Step, details: Partial<MoveStep> = {}) {
    return this.shard({ kind: { $case: 'step', value: { move, step, piece: undefined, ...details } } })
      .holding!;
  }

  nextSession() {
    return session(1, (this.#sequence += 1));
  }

  appending(key: string, value = 'x') {
    return writeCommand(this.nextSession(), 'append', key, value);
  }

  get(key: string) {
    return this.state.get({ kind: 'get', key });
  }
}

export function twoGroups() {
  const [one, two] = [new GroupState(), new GroupState()];
  two.shard({ kind: { $case: 'enrol', value: 'one' } });
  one.change({ $case: 'join', value: { groups: [groupNamed('two')] } });
  two.shard({
    kind: { $case: 'copy', value: { group: 2, map: one.map, administration: Buffer.alloc(0), revision: 1 } },
  });
  return [one, two] as const;
}

/** Odd numbers move the keys from `a` to `b` to group 2, and even ones back. */
export const moveNumber = (number: number): Move => ({
  number,
  start: 'a',
  end: 'b',
  source: 2 - (number % 2),
  target: 1 + (number % 2),
});

/** Reads two items in each slice. */
export function nextPiece(source: GroupState, target: GroupState, move: Move, limitBytes = 1200) {
  const { store, state } = source;
  const data = {
    store,
    requests: state.requests,
    sharding: state.administration.sharding!,
    hasLongHistory: false,
  };
  let items = 0;
  const isSliceOver = () => (items += 1) % 3 === 0;
  const reader = new PieceReader(move, target.step(move, Step.EXPECT).cursor!, isSliceOver, limitBytes);
  for (let slices = 0; slices < 1000; slices += 1) {
    const build = reader.readSlice(data);
    if (build !== 'paused') return build!().piece;
  }
  throw new Error('the piece is never complete');
}

/** Runs a move until the target is complete. */
export function copyAll(source: GroupState, target: GroupState, move: Move) {
  source.step(move, Step.BEGIN);
  source.step(move, Step.FREEZE);
  for (let count = 0; count < 1000; count += 1)
    if (target.step(move, Step.IMPORT, { piece: nextPiece(source, target, move) }).phase === Phase.COMPLETE)
      return;
  throw new Error('the target is never complete');
}

export function handOver(source: GroupState, target: GroupState, move: Move) {
  target.step(move, Step.ACTIVATE, { floor: source.step(move, Step.RELEASE).floor });
  source.step(move, Step.DROP);
}

export function moveAll(source: GroupState, target: GroupState, move: Move) {
  copyAll(source, target, move);
  handOver(source, target, move);
}
