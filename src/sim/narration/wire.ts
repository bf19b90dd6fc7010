import type { Topic } from '../../diagram/run.js';
import type { Leadership } from '../../engines/omnipaxos/core.js';
import type { Message } from '../../engines/omnipaxos/messages.js';
import type * as Paxos from '../../engines/paxos/messages.js';
import type { Forward, ForwardAnswer } from '../../engines/primary-backup/messages.js';
import type { View } from '../../engines/primary-backup/view-state-machine.js';
import type { Request, Result } from '../../state/operation.js';
import type { OperationFrame, ResultFrame } from '../../state/codec/pipeline-frame.js';
import type { Ballot } from '../../replicated-log/ballot.js';
import type { Envelope } from '../../replicated-log/header.js';
import type { SentMessage } from '../core/recording.js';
import { answerNote, type ClientNarrator } from './clients.js';
import type { Members } from './members.js';
import type { OmnipaxosNarrator } from './omnipaxos.js';
import type { PaxosNarrator } from './paxos.js';
import { forwardAnswerNote, forwardNote, viewNote } from './primary-backup.js';
import { capitalized, commandsText, subject, type MessageNote, type Note } from './words.js';

export interface Narrators {
  readonly members: Members;
  readonly paxos: PaxosNarrator;
  readonly omnipaxos: OmnipaxosNarrator;
  readonly clients: ClientNarrator;
}

const snapshotRule =
  'Old slots are replaced by a snapshot of the state. A replica that needs them fetches the snapshot.';
const transferRule = 'A new backup copies the whole state of the primary before it acknowledges writes.';
const stopRule = 'A replica must not vote after its removal, or if its disk may have lost a promise.';

/** Topic and rule of the methods whose content is not shown. */
const methods: Readonly<Record<string, readonly [Topic, string]>> = {
  hello: [
    'heartbeats',
    'Replicas exchange their identity and progress regularly. This detects lost disks and lagging replicas.',
  ],
  ping: [
    'heartbeats',
    'Each server pings the view service regularly. The response names the primary and the backup.',
  ],
  reach: [
    'reads',
    'A read asks a majority for the highest slot with a vote, and waits until that slot is applied.',
  ],
  submit: ['agreement', 'A replica that keeps losing slots asks a quicker one to propose its batch.'],
  'find-renewals': ['clients', 'A lease does not expire while its renewal waits at a replica.'],
  'pull-snapshot': ['recovery', snapshotRule],
  'pull-state': ['recovery', transferRule],
  'get-view': ['clients', 'A client asks the view service for the primary.'],
  'execute-at-primary': ['clients', 'Only the primary executes commands. Other servers forward them.'],
};
const storeMethod = [
  'clients',
  'This is an etcd API request. Its writes use the same log as all others.',
] as const;

const bodyOf = (envelope: unknown): unknown => (envelope as Envelope<unknown>).body;

/** Describes the parts of a message. The network carries untyped messages; the name of the link determines the type. */
export function messageNotes(
  { link, message }: SentMessage,
  { paxos, omnipaxos, clients }: Narrators,
): MessageNote[] {
  const { from, to, name, request } = link;
  if (name === 'reset' || name.endsWith(' cancel')) return [];
  if (message instanceof Error) {
    const topic =
      methods[name.replace(' reply', '')]?.[0] ?? (/^(replica|server)/.test(to) ? 'agreement' : 'clients');
    return [
      {
        topic,
        label: 'an error',
        content: message.message,
        why: 'The request failed. The sender can retry it.',
      },
    ];
  }
  switch (name) {
    case 'prepare':
      return [paxos.prepare(bodyOf(message) as Paxos.Prepare)];
    case 'prepare reply':
      return [paxos.reply(bodyOf(request) as Paxos.Prepare, bodyOf(message) as Paxos.PrepareReply)];
    case 'accept':
      return paxos.accept(bodyOf(message) as Paxos.Accept);
    case 'accept reply':
      return paxos.acceptReply(bodyOf(request) as Paxos.Accept, bodyOf(message) as Paxos.AcceptReply);
    case 'decide':
      return [paxos.decide(bodyOf(message) as Paxos.Decide)];
    case 'decide reply':
      return [];
    case 'learn':
      return [paxos.learn(bodyOf(message) as Paxos.Learn)];
    case 'learn reply':
      return [paxos.learnReply(bodyOf(message) as Paxos.LearnReply)];
    case 'exchange':
    case 'exchange back':
      return (bodyOf(message) as Message[]).map((part) => omnipaxos.message(from, to, part));
    case 'forward':
      return [forwardNote(message as Forward)];
    case 'forward reply':
      return [forwardAnswerNote(request as Forward, message as ForwardAnswer)];
    case 'execute-at-primary':
    case 'execute-at-primary reply': {
      const commands = (request ?? message) as Uint8Array[];
      return [{ ...methodNote(name), content: commandsText(commands), slots: clients.slotsOf(commands) }];
    }
    case 'execute':
      return [clients.request((message as { request: Request }).request)];
    case 'execute reply':
      return [
        answerNote(
          clients.request((request as { request: Request }).request),
          (message as { result: Result }).result,
        ),
      ];
    case 'Pipeline':
      return clients.operations(`${from} ${to}`, (message as { request: OperationFrame }).request);
    case 'Pipeline back':
      return clients.results(`${to} ${from}`, (message as { response: ResultFrame }).response);
    default:
      return [methodNote(name)];
  }
}

function methodNote(name: string): MessageNote {
  const [method = name, direction] = name.split(' ');
  const [topic, why] = methods[method] ?? storeMethod;
  const label = method.split('-').map(capitalized).join('');
  return { topic, why, label: direction === undefined ? label : `the ${label} response` };
}

/** Describes an event in the log of a server; most have no step. The name of the event determines its fields. */
export function logNotes(
  host: string,
  event: string,
  fields: unknown,
  { paxos, omnipaxos }: Narrators,
): Note[] {
  const { slot, through, error } = fields as { slot: number; through?: number; error: string };
  const local = (topic: Topic, text: string, why: string): Note[] => [
    { topic, mark: topic === 'faults' ? 'fault' : 'local', text: `${subject(host)} ${text}.`, why },
  ];
  switch (event) {
    case 'promise-synced':
      return [paxos.promised(host, { slot, ballot: fields as Ballot })];
    case 'vote-synced':
      return paxos.voted(host, { slot, ballot: fields as Ballot });
    case 'learned':
      return paxos.learned(host, slot);
    case 'decided':
      return through === undefined ? [] : [omnipaxos.decided(host, through)];
    case 'leadership':
      return [omnipaxos.leadership(host, fields as Leadership)];
    case 'view-changed':
      return [viewNote(host, fields as View)];
    case 'backup-ready':
      return local('leaders', 'has copied the primary’s state', transferRule);
    case 'snapshot-installed':
      return local('recovery', `installs a snapshot of the slots up to ${String(through)}`, snapshotRule);
    case 'backlog-applied':
      return local(
        'recovery',
        `has applied the slots up to ${String(through)} from the backlog of a peer`,
        snapshotRule,
      );
    case 'replica-stopped':
    case 'replica-suspended':
      return local('faults', `stops participating (${error.replace(/\. .*/s, '')})`, stopRule);
    default:
      return [];
  }
}
