// The state of a move from or to etcd in words, each with its next step.

import { formatSilence, type Finding } from './findings.js';
import type { MovePhase, ReachableStatus } from './report.js';

type TrialReport = NonNullable<ReachableStatus['trial']>;

/** The command reports every few seconds. The rest allows for clocks that differ. */
const trialSilenceLimitMs = 60_000;

const closedTexts: Readonly<Partial<Record<string, string>>> = {
  waiting:
    'Relays lead their clients to etcd, and nothing is copied yet. Start a trial with `synod migrate --follow`, or move with `synod migrate --fence`.',
  importing:
    'A migration is copying etcd. Start the changeover when the command is ready for it. If the command has ended, run it again, or run `synod migrate --abort`.',
  fencing:
    'A changeover is stopping the writes to etcd. If the command has ended, neither store may accept writes: run `synod migrate --fence` again, or `synod migrate --abort`. Do not disarm the alarm.',
  aborted:
    'The move was aborted. If etcd still rejects writes, run `synod migrate --abort`. To continue, run `synod migrate --follow` or `synod migrate --fence`.',
  frozen:
    'The cluster is frozen for a return to etcd. Restore its snapshot in etcd, and start etcd. If `synod migrate-back` has ended, run it again. To stay on Synod, stop that etcd, and run `synod migrate-back --abort`.',
  'handed-over':
    'The cluster is handed over to etcd for good. If etcd still rejects writes, run `synod migrate-back` again. Direct the clients to etcd, and stop Synod.',
} satisfies Partial<Record<MovePhase, string>>;

function holdFinding(loss: string | null): Finding {
  const hold =
    "Synod has taken over, and etcd's leases do not expire yet. Keep `synod migrate --fence` running.";
  const stop = 'Direct the clients to Synod, stop all members of etcd for good, and run';
  const detail =
    loss === null
      ? `${hold} ${stop} \`synod migrate --confirm\`.`
      : `${hold} Writes may be lost: ${loss}. First copy what is missing from etcd. ${stop} \`synod migrate --confirm --accept-loss\`.`;
  return { state: 'holding', detail };
}

function trialFinding(trial: TrialReport): Finding {
  const { lagRevisions, provenRevision, mismatches, contactMsAgo, takenOver, failedComparisons } = trial;
  const proof = provenRevision === null ? 'not compared yet' : `proven equal at revision ${provenRevision}`;
  const figures = `Trial of etcd's data: lag ${lagRevisions}, ${proof}, mismatches ${mismatches}.`;
  const troubled = (advice: string): Finding => ({ state: 'trial-trouble', detail: `${figures} ${advice}` });
  if (takenOver)
    return troubled('A migration has taken the copy over. If it has ended, run it again, or with --abort.');
  if (mismatches > 0)
    return troubled('Unless etcd was restored, do not move; the output of the command names the key.');
  if (contactMsAgo > trialSilenceLimitMs)
    return troubled(
      `The copy has not followed etcd for ${formatSilence(contactMsAgo)}. Check the output of \`synod migrate --follow\`, or start it again.`,
    );
  if (failedComparisons > 0) return troubled('A comparison has failed. Check the output of the command.');
  const next =
    provenRevision === null ? 'Wait for the first comparison.' : 'To move, run `synod migrate --fence`.';
  return { state: 'trial', detail: `${figures} ${next}` };
}

/** Undefined unless a move is unfinished, or has left the cluster closed. */
export function moveFinding(reports: readonly ReachableStatus[]): Finding | undefined {
  const [newest] = reports.toSorted((one, other) => (other.applied ?? -1) - (one.applied ?? -1));
  if (newest === undefined) return undefined;
  const { move, trial } = newest;
  if (move?.phase === 'holding') return holdFinding(move.loss);
  const detail = closedTexts[move?.phase ?? ''];
  if (detail !== undefined) return { state: trial === null ? 'trouble' : 'trial-trouble', detail };
  if (trial !== null) return trialFinding(trial);
  if (move?.phase !== 'trial') return undefined;
  const advice = 'If this lasts, check the output of `synod migrate --follow`, or start it again.';
  return { state: 'trouble', detail: `A trial has not reported on its copy yet. ${advice}` };
}
