import { z } from 'zod';
import { Load } from './plan.js';
import { systemKinds } from './systems/system.js';

/** What one load did in one round. Each call counts once, with its answer. */
const Sample = z.object({
  perSecond: z.number(),
  meanMs: z.number(),
  /** Null for clerks, which do not record each latency. */
  p99Ms: z.number().nullable().default(null),
  worstMs: z.number(),
  failed: z.number(),
  /** Processor time of all servers together, for each answered call. Null if no call was answered, as the next two. */
  cpuMicroseconds: z.number().nullable(),
  /** Of the logs of all servers together, for each answered call. Null if the system has no log. */
  syncs: z.number().nullable(),
  /** TCP segments with data between the servers, for each answered call. Null without the command `ss`. */
  segments: z.number().nullable(),
});
export type Sample = z.infer<typeof Sample>;

const SystemResults = z.object({
  kind: z.enum(systemKinds),
  name: z.string(),
  version: z.string(),
  series: z.array(z.object({ load: Load, samples: z.array(Sample) })),
  /** For each round: the peak memory of all servers together, in the cluster that needed the most. */
  peakBytes: z.array(z.number()),
  /** For each round: the longest time that a client was without an answer after `kill -9` of the leader. */
  pausesMs: z.array(z.number()),
});
export type SystemResults = z.infer<typeof SystemResults>;

/** The content of the JSON file. */
export const Results = z.object({
  measuredAt: z.string(),
  /** The arguments of `make bench`. */
  arguments: z.array(z.string()).default([]),
  machine: z.string(),
  /** Median time to write and sync 4 KiB on the disk. */
  syncMs: z.number(),
  /** The number of completed rounds. */
  rounds: z.number(),
  seconds: z.number(),
  heavyWriteSeconds: z.number().optional(),
  systems: z.array(SystemResults),
});
export type Results = z.infer<typeof Results>;
