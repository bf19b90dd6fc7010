import { encodeCommand } from '../../src/state/parts/command.js';
import type { SessionParameters } from '../../src/state/limits.js';
import type { Command, Result } from '../../src/state/operation.js';
import { KeyValueStateMachine, type KeyValueStateOptions } from '../../src/state/machine.js';
import { membersOf } from './registries.js';

/** Small enough to reach every limit with a short log. */
export const smallParameters: SessionParameters = {
  sessionLimit: 3,
  repliesLimitBytes: 500,
  sessionRepliesLimitBytes: 100,
  sequenceWindow: 4,
};

/** Founders of `smallMachine`, and its distance from a change of the members to the first slot. */
export const smallMembers = membersOf(2);
export const smallDistanceSlots = 5;

export const smallMachine = (options: Partial<KeyValueStateOptions> = {}): KeyValueStateMachine =>
  new KeyValueStateMachine({
    sessionParameters: smallParameters,
    members: smallMembers,
    changeDistanceSlots: smallDistanceSlots,
    ...options,
  });

/** Applies one command in the next slot. */
export const applyNext = (machine: KeyValueStateMachine, command: Command): Result => {
  const [result] = machine.apply((machine.applied ?? -1) + 1, [encodeCommand(command)]);
  if (result === undefined) throw new Error('a command has no result');
  return result;
};

/** Applies each command in a slot of its own. */
export const applyEach = (machine: KeyValueStateMachine, log: readonly Command[]): Result[] =>
  log.map((command) => applyNext(machine, command));

export const digestHex = (machine: KeyValueStateMachine): string =>
  Buffer.from(machine.digest()).toString('hex');

export const chunksOf = (machine: KeyValueStateMachine): Uint8Array[] => [...machine.snapshot().chunks()];

/** Installs a snapshot. */
export const install = (
  machine: KeyValueStateMachine,
  chunks: Iterable<Uint8Array>,
): KeyValueStateMachine => {
  const builder = machine.builder();
  for (const chunk of chunks) builder.take(chunk);
  builder.finish();
  builder.install();
  return machine;
};
