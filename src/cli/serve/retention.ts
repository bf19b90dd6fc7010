import type { CompactionPolicy } from '../../api/etcd/auto-compaction.js';
import { errorMessage } from '../../runtime/errors.js';
import { durationMsOf } from '../../runtime/duration.js';
import { wrongUsage } from '../errors.js';
import type { ServeFlags } from './flags.js';

const hourMs = 3_600_000;

export type RetentionFlags = Partial<Pick<ServeFlags, 'autoCompactionRetention' | 'autoCompactionMode'>>;

/** Parses a retention as etcd does: a number without a unit counts hours or revisions, and 0 turns compaction off. @throws RangeError */
export function parseRetention(
  text: string,
  isByRevision: boolean,
): CompactionPolicy | 'not-a-count' | undefined {
  const isCount = /^\d+$/.test(text);
  const retention = isCount ? Number(text) : durationMsOf(text);
  if (retention === 0) return undefined;
  if (isByRevision) return isCount ? { revisions: retention } : 'not-a-count';
  return { retentionMs: isCount ? retention * hourMs : retention };
}

/** @throws CommandFailure */
export function compactionPolicyOf(flags: RetentionFlags): CompactionPolicy | undefined {
  const { autoCompactionRetention: text = '0', autoCompactionMode } = flags;
  try {
    const policy = parseRetention(text, autoCompactionMode === 'revision');
    if (policy !== 'not-a-count') return policy;
    throw new RangeError('Expected a number of revisions, or --auto-compaction-mode periodic');
  } catch (error) {
    throw wrongUsage(
      `invalid value ${JSON.stringify(text)} for --auto-compaction-retention: ${errorMessage(error)}`,
    );
  }
}
