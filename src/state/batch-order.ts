/**
 * A batch can be decided twice, and after a later batch of its origin (R9). Sessions protect the writes of clients from that. Other
 * commands, such as a change of an alarm or of the map of shards, would undo what has followed them. The state therefore records the
 * last batch of each origin that had such a command, and a batch with such a command runs only if it is a later one.
 */
import type { BatchSource } from '../replicated-log/batch.js';
import type { Administration, LastBatch } from './administration.js';
import { ruleOf } from './parts/all.js';
import type { Entry } from './writes/entry.js';

/** Part of the state version. It far exceeds the number of members, so only origins that were removed long ago are forgotten. */
export const rememberedOrigins = 64;

export const needsOrder = (entry: Entry): boolean =>
  entry.kind === 'other' && ruleOf(entry.command.kind).isRepeatable?.(entry.command) !== true;

const hasSameOrigin = (last: LastBatch, { origin, incarnation }: BatchSource): boolean =>
  last.origin === origin && last.incarnation === incarnation;

export const isOvertaken = ({ lastBatches = [] }: Administration, batch: BatchSource): boolean =>
  lastBatches.some((last) => hasSameOrigin(last, batch) && last.number >= batch.number);

export function withLastBatch(before: Administration, batch: BatchSource): Administration {
  const { origin, incarnation, number } = batch;
  const others = before.lastBatches?.filter((last) => !hasSameOrigin(last, batch)) ?? [];
  return { ...before, lastBatches: [...others, { origin, incarnation, number }].slice(-rememberedOrigins) };
}
