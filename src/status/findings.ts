import {
  areLinked,
  hasFullDisk,
  hasHangingDisk,
  hasSlowReads,
  isCatchingUp,
  leaderOf,
  type MemberState,
} from './members.js';
import type { ReachableStatus } from './report.js';

/** What is wrong in a cluster that serves, and what to do. */
export interface Finding {
  readonly state:
    | 'down'
    | 'unreachable'
    | 'cut-off'
    | 'disk-full'
    | 'catching-up'
    | 'behind'
    | 'diverged'
    | 'trouble'
    | 'link-cut'
    | 'peer-services-open'
    | 'trial'
    | 'trial-trouble'
    | 'holding';
  readonly detail: string;
}

/** `replica 1`, or `replicas 1, 2 and 3`. */
export function nameReplicas(members: readonly Pick<MemberState, 'id'>[]): string {
  const ids = members.map(({ id }) => id);
  const last = ids.pop() ?? '';
  return ids.length === 0 ? `replica ${last}` : `replicas ${ids.join(', ')} and ${last}`;
}

/** The start of a sentence, with the verb in the right number. */
const subject = (members: readonly MemberState[], singular: string, plural: string): string =>
  `R${nameReplicas(members).slice(1)} ${members.length === 1 ? singular : plural}`;

export function formatSilence(silentMs: number): string {
  const seconds = Math.round(silentMs / 1000);
  if (seconds < 120) return `${seconds} s`;
  return seconds < 7200 ? `${Math.round(seconds / 60)} min` : `${Math.round(seconds / 3600)} h`;
}

/** Whether a member has answered, or has contact with one that has. */
export const isRunning = (member: MemberState, all: readonly MemberState[]): boolean =>
  member.report !== undefined || all.some((other) => areLinked(member, other));

export const isInMemory = (all: readonly MemberState[]): boolean =>
  all.some(({ report }) => report?.storage === null);

type Check = (members: readonly MemberState[], all: readonly MemberState[]) => Finding | undefined;

/** A member that runs, but cannot be called, would otherwise look as if it were down, cut off or catching up. */
const oneWay: Check = (members, all) => {
  for (const { id, report } of all) {
    const peer = report?.peers.find(
      (other) => other.unreachableReason !== '' && members.some((member) => member.id === other.id),
    );
    if (peer === undefined) continue;
    const detail = `Replica ${peer.id} ${peer.unreachableReason} from replica ${id}. Correct the address, or restore the network.`;
    return { state: 'link-cut', detail };
  }
  return undefined;
};

/** Returns the ids in a refusal of a message that has reached another replica than its receiver. */
export function misdirection(refusal: string): { readonly to: number; readonly at: number } | undefined {
  const match = /message for replica (\d+) arrived at replica (\d+)$/.exec(refusal);
  return match === null ? undefined : { to: Number(match[1]), at: Number(match[2]) };
}

/** The learner at which the messages for a member arrive. */
export function successorOf(id: number, all: readonly MemberState[]): MemberState | undefined {
  const misdirected = all
    .flatMap(({ report }) => report?.peers ?? [])
    .flatMap(({ refusal }) => misdirection(refusal) ?? []);
  return all.find(
    (other) => !other.isVoter && misdirected.some(({ to, at }) => to === id && at === other.id),
  );
}

/** Returns undefined unless the replacement of a voter has begun. */
function replacementAdvice(
  { id, isVoter, isNextVoter }: MemberState,
  all: readonly MemberState[],
): string | undefined {
  if (!isVoter) return undefined;
  if (!isNextVoter) return 'It is being removed. Keep all other replicas running until that completes.';
  const successor = successorOf(id, all);
  if (successor === undefined) return undefined;
  const command = `\`synod member replace ${id} --with ${successor.id}\``;
  return `Replica ${successor.id} has taken its address. To complete the replacement, run: ${command}`;
}

/** Such a member would otherwise look as if a restart helped. */
const diverged: Check = (members) => {
  const found = members.find(({ hasDiverged }) => hasDiverged);
  if (found === undefined) return undefined;
  const fact = `Replica ${found.id} has stopped, because its state differs from that of a majority.`;
  const advice = 'Check the memory and the disk of its machine, then start it once with `--rebuild`.';
  return { state: 'diverged', detail: `${fact} ${advice}` };
};

/** Such a member would otherwise look as if it were down or cut off. */
const earlierRelease: Check = (members, all) => {
  const peer = all
    .flatMap(({ report }) => report?.peers ?? [])
    .find(
      ({ id, refusal }) =>
        refusal.includes('cannot apply state version') && members.some((member) => member.id === id),
    );
  return peer && { state: 'trouble', detail: `R${peer.refusal.slice(1)}.` };
};

export const down: Check = (members, all) => {
  const found = members.filter((member) => !isRunning(member, all));
  const [first] = found;
  if (first === undefined) return undefined;
  const silentMs = Math.min(...found.map((member) => member.silentMs ?? Infinity));
  const since = silentMs === Infinity ? '' : ` for ${formatSilence(silentMs)}`;
  const command = `\`synod member ${first.isVoter ? 'replace' : 'remove'} ${first.id}\``;
  const restart = isInMemory(all)
    ? `An in-memory replica cannot restart. If it has exited, run: ${command}`
    : `Restart ${found.length === 1 ? 'it' : 'each'} with its data directory. If the directory is lost, run: ${command}`;
  const advice = (found.length === 1 ? replacementAdvice(first, all) : undefined) ?? restart;
  return { state: 'down', detail: `${subject(found, 'has', 'have')} not responded${since}. ${advice}` };
};

/** A link that drops long packets drops the status too, so what its peers know of a member comes first. */
const unreachable: Check = (members) => {
  const found = members.filter(({ report, behindMs }) => report === undefined && behindMs === 0);
  if (found.length === 0) return undefined;
  const detail = `${subject(found, 'is', 'are')} unreachable from here, but recently had contact with other replicas.`;
  return { state: 'unreachable', detail };
};

const cutOff: Check = (members, all) => {
  const leader = leaderOf(all);
  const found = members.filter((member) =>
    leader === undefined
      ? member.report?.serving === false &&
        all.some((other) => other !== member && other.isVoter && !areLinked(member, other))
      : member !== leader && !areLinked(member, leader),
  );
  if (found.length === 0) return undefined;
  const target = leader === undefined ? 'a majority' : `the leader, replica ${leader.id}`;
  return {
    state: 'cut-off',
    detail: `${subject(found, 'cannot', 'cannot')} reach ${target}. Restore the network between them.`,
  };
};

const diskFull: Check = (members) => {
  const found = members.filter(hasFullDisk);
  if (found.length === 0) return undefined;
  const fact = subject(found, 'has a full disk and is', 'have full disks and are');
  return { state: 'disk-full', detail: `${fact} not voting. Free up disk space; no restart is needed.` };
};

export const diskHangs: Check = (members) => {
  const report = members.find(hasHangingDisk)?.report;
  const advice = 'Repair the disk; the replica then recovers without a restart.';
  return report && { state: 'trouble', detail: `Replica ${report.id}: ${report.trouble}. ${advice}` };
};

/** Nothing shows that a catch-up will end once it has taken more than a few seconds. */
export const behind: Check = (members) => {
  const found = members.find(({ behindMs }) => behindMs > 0);
  if (found === undefined) return undefined;
  const { id, behindMs, report } = found;
  const reason = report === undefined || isUntroubled(report) ? '' : `: ${report.trouble}`;
  const fact = `Replica ${id} has been behind the others for ${formatSilence(behindMs)}${reason}.`;
  const advice =
    'If it does not catch up, check its disk, the speed of its network, and whether large packets reach it (MTU).';
  return { state: 'behind', detail: `${fact} ${advice}` };
};

/** A member whose link drops long packets finds healthy peers unreachable, so that must not hide its own lag. */
const oneWayAndLag: Check = (members, all) => {
  const finding = oneWay(members, all);
  const lag = behind(members, all);
  return finding && lag ? { ...finding, detail: `${lag.detail} ${finding.detail}` } : finding;
};

/** Such a replica may look as if it were catching up, but it can fall further behind for as long as the load lasts. */
export const slowReads: Check = (members) => {
  const report = members.find(hasSlowReads)?.report;
  const advice = 'If this lasts, check its network and its disk, or reduce the writes.';
  return report && { state: 'trouble', detail: `Replica ${report.id}: ${report.trouble}. ${advice}` };
};

export const isClosedForUpgrade = ({ trouble }: ReachableStatus): boolean =>
  trouble.startsWith('closed for the upgrade');

export const isClosedToClients = ({ trouble }: ReachableStatus): boolean =>
  trouble.startsWith('closed to clients');

/** During a move, a replica is meant to be closed to clients, and the finding of the move says why. */
export const isUntroubled = (report: ReachableStatus): boolean =>
  report.trouble === '' || (isClosedToClients(report) && (report.trial !== null || report.move !== null));

export const trouble: Check = (members) => {
  const report = members
    .flatMap((member) => member.report ?? [])
    .find((other) => (!isUntroubled(other) || !other.serving) && !isCatchingUp(other));
  return (
    report && { state: 'trouble', detail: `Replica ${report.id}: ${report.trouble || 'not serving yet'}.` }
  );
};

const linkCut: Check = (members) => {
  for (const member of members) {
    const others = members.filter((other) => other !== member && other.isVoter && !areLinked(member, other));
    if (others.length === 0) continue;
    const detail = `Replica ${member.id} cannot reach ${nameReplicas(others)}. Restore the network between them.`;
    return { state: 'link-cut', detail };
  }
  return undefined;
};

const slowAdvice: Readonly<Record<string, string>> = {
  cpu: 'Its process gets too little CPU time. Check its CPU limit and the other load on its machine.',
  load: 'It is busy with its own work. Find the clients with `synod top`, or spread them over the replicas.',
  network: 'Its link probably loses packets or is full. Check its network.',
};

const slowMember: Check = (members, all) => {
  const peer = all
    .flatMap(({ report }) => report?.peers ?? [])
    .find(({ id, slowCause }) => slowCause !== '' && members.some((member) => member.id === id));
  if (peer === undefined) return undefined;
  const advice = slowAdvice[peer.slowCause] ?? 'Check its CPU and its network.';
  return { state: 'trouble', detail: `Replica ${peer.id} responds more slowly than the others. ${advice}` };
};

const catchingUp: Check = (members) => {
  const found = members.filter(({ report }) => report !== undefined && isCatchingUp(report));
  if (found.length === 0) return undefined;
  return { state: 'catching-up', detail: `${subject(found, 'is', 'are')} catching up.` };
};

const peerServicesOpen: Check = (members) => {
  const found = members.filter(({ report }) => report?.peerServicesOpen);
  if (found.length === 0) return undefined;
  const fact = `${subject(found, 'offers', 'offer')} the peer services, which need no user, on a port for clients.`;
  const advice =
    'Give clients another address with `--listen`, and protect the peer address with peer TLS or a firewall.';
  return { state: 'peer-services-open', detail: `${fact} ${advice}` };
};

/** No replica can know which version is meant, so none may refuse. */
const differentFiles: Check = (members) => {
  const withFile = members.filter(({ report }) => typeof report?.accessHash === 'string');
  const versions = [...Map.groupBy(withFile, ({ report }) => report?.accessHash).values()];
  if (versions.length < 2) return undefined;
  const fact = `The access files differ between ${versions.map(nameReplicas).join(', and ')}, so a user who was removed from one may still have access.`;
  return { state: 'trouble', detail: `${fact} Copy the right file to all replicas.` };
};

/** The worst finding. Those of voters come before those of learners. */
export function worstFinding(all: readonly MemberState[]): Finding | undefined {
  for (const isVoter of [true, false]) {
    const members = all.filter((member) => member.isVoter === isVoter);
    for (const check of [
      diverged,
      earlierRelease,
      oneWayAndLag,
      down,
      unreachable,
      diskHangs,
      cutOff,
      diskFull,
      behind,
      slowReads,
      trouble,
      linkCut,
      slowMember,
      () => differentFiles(all, all),
      catchingUp,
    ]) {
      const finding = check(members, all);
      if (finding !== undefined) return finding;
    }
  }
  return peerServicesOpen(all, all);
}
