import type { Mutant } from './mutant.js';

const engine = 'omnipaxos';

/** Mutants of the OmniPaxos engine. */
export const omnipaxosMutants: readonly Mutant[] = [
  {
    name: 'omni-promise-not-persisted',
    rule: 'R2: a promise is persisted before it is sent',
    engine,
    edits: [
      {
        file: 'engines/omnipaxos/accepted-log.js',
        find: "const records = [{ kind: 'promise', ballot }];",
        replace: 'const records = [];',
      },
    ],
  },
  {
    name: 'omni-promise-before-sync',
    rule: 'R2: a promise is sent only after its sync',
    engine,
    edits: [
      {
        file: 'engines/omnipaxos/follower.js',
        find: 'step.sendAfterSync(to, { ...common, page, first, values, last });',
        replace: 'step.send(to, { ...common, page, first, values, last });',
      },
    ],
  },
  {
    name: 'omni-accepted-before-sync',
    rule: 'R2: a vote is sent only after its sync',
    engine,
    edits: [
      {
        file: 'engines/omnipaxos/follower.js',
        find: `step.record(log.append(ballot, values));
        step.sendAfterSync(`,
        replace: `step.record(log.append(ballot, values));
        step.send(`,
      },
    ],
  },
  {
    name: 'omni-own-vote-before-own-sync',
    rule: 'R2: a leader counts its own acceptance only after the sync',
    engine,
    edits: [
      {
        file: 'engines/omnipaxos/peer.js',
        find: 'const release = () => {',
        replace: `const early = afterSync.filter(({ kind }) => kind === 'local-accepted');
        afterSync = afterSync.filter((outgoing) => !early.includes(outgoing));
        for (const outgoing of early)
            void Promise.resolve().then(() => this.#run(() => this.#release(outgoing)));
        const release = () => {`,
      },
    ],
  },
  {
    name: 'omni-gated-by-own-records-only',
    rule: 'R2: an answer waits for all earlier appends, even if its own step wrote nothing',
    engine,
    edits: [
      {
        file: 'engines/omnipaxos/peer.js',
        find: 'if (records.length > 0 || afterSync.length > 0) {',
        replace: `if (records.length === 0)
            for (const outgoing of afterSync.splice(0))
                this.#release(outgoing);
        if (records.length > 0) {`,
      },
    ],
  },
  {
    name: 'omni-leads-without-quorum',
    rule: 'OmniPaxos: a leader needs promises of a majority',
    engine,
    edits: [
      {
        file: 'engines/omnipaxos/leader.js',
        find: 'const isMajority = includesMajority(epoch, [me, ...intact.map(([peer]) => peer)]);',
        replace: 'const isMajority = intact.length + 2 >= majorityOfVoters(epoch);',
      },
    ],
  },
  {
    name: 'omni-elected-without-quorum',
    rule: 'OmniPaxos: only a replica connected to a majority takes part in the election',
    engine,
    edits: [
      {
        file: 'engines/omnipaxos/election.js',
        find: 'candidate: this.#isQuorumConnected && this.#isEligible,',
        replace: 'candidate: this.#isEligible,',
      },
      {
        file: 'engines/omnipaxos/election.js',
        find: 'if (!this.#isQuorumConnected || !status.eligible)',
        replace: 'if (!status.eligible)',
      },
      { file: 'engines/omnipaxos/election.js', find: '&& this.hasMajorityResponded', replace: '' },
    ],
  },
  {
    name: 'omni-stale-sync-taken',
    rule: 'OmniPaxos: an AcceptSync of an earlier round or leader truncates nothing acknowledged since',
    engine,
    edits: [
      {
        file: 'engines/omnipaxos/sequence-paxos.js',
        find: `if (this.#hasOtherBallot(from, message.ballot) || this.phase.kind !== 'promised')
            return;
        if (this.#leaveUnlessAccepting())`,
        replace: `if (this.phase.kind !== 'promised' && this.phase.kind !== 'following')
            return;
        if (this.#leaveUnlessAccepting())`,
      },
      {
        file: 'engines/omnipaxos/follower.js',
        find: 'if (sync !== phase.sync || page !== phase.pages.length)\n        return phase;\n    const pages = [...phase.pages, message];',
        replace: 'const pages = [...(phase.pages ?? []).slice(0, page), message];',
      },
      {
        file: 'engines/omnipaxos/accepted-log.js',
        find: 'const kept = Math.max(from, isSameLog ? this.acceptedEnd : this.decidedEnd);',
        replace: 'const kept = from;',
      },
    ],
  },
  {
    name: 'omni-longest-log-adopted',
    rule: 'OmniPaxos: a leader adopts the log accepted under the highest ballot, not the longest one',
    engine,
    replicas: 5,
    edits: [
      {
        file: 'engines/omnipaxos/leader.js',
        find: 'const order = compareBallots(accepted, adopted.accepted) || acceptedEnd - adopted.end;',
        replace: 'const order = acceptedEnd - adopted.end || compareBallots(accepted, adopted.accepted);',
      },
    ],
  },
  {
    name: 'omni-own-log-kept',
    rule: 'OmniPaxos: a leader adopts the most recent log among the promises, and keeps its own only if none is ahead',
    engine,
    edits: [
      {
        file: 'engines/omnipaxos/leader.js',
        find: 'if (order <= 0)\n            continue;',
        replace: 'if (order !== undefined)\n            continue;',
      },
    ],
  },
  {
    name: 'omni-decided-by-a-minority',
    rule: 'OmniPaxos: an entry is decided when a majority has accepted it',
    engine,
    edits: [
      {
        file: 'engines/omnipaxos/leader.js',
        find: '.length >= majorityOfVoters(epoch)',
        replace: '.length >= majorityOfVoters(epoch) - 1',
      },
    ],
  },
  {
    name: 'omni-gap-accepted',
    rule: 'OmniPaxos: an AcceptDecide that does not follow the previous one is rejected',
    engine,
    edits: [
      {
        file: 'engines/omnipaxos/follower.js',
        find: 'const hasGap = counter > phase.counter + 1 || first !== log.acceptedEnd;',
        replace: 'const hasGap = false;',
      },
    ],
  },
  {
    name: 'omni-ballot-resumed',
    rule: 'R4: no ballot is reused after a restart',
    engine,
    edits: [
      {
        file: 'engines/omnipaxos/election.js',
        find: 'const claimed = { round, replica: this.#options.me };',
        replace:
          'const claimed = above?.replica === this.#options.me ? above : { round, replica: this.#options.me };',
      },
      {
        file: 'engines/omnipaxos/invariants.js',
        find: 'if (compareBallots(claimed, before) <= 0) {',
        replace: 'if (compareBallots(claimed, before) < 0) {',
      },
    ],
  },
  {
    name: 'omni-divergent-tail-kept',
    rule: 'OmniPaxos: AcceptSync replaces all entries of a follower that its leader has not adopted',
    engine,
    edits: [
      {
        file: 'engines/omnipaxos/leader.js',
        find: 'adopted.end), decidedEnd);\n    }\n    return decidedEnd;',
        replace:
          'adopted.end), decidedEnd);\n    }\n    return Math.max(Math.min(acceptedEnd, adopted.end), decidedEnd);',
      },
    ],
  },
  {
    name: 'omni-accepted-taken-for-promised',
    rule: 'OmniPaxos: logs are compared by the ballot they were accepted under, also after a restart',
    engine,
    edits: [
      {
        file: 'engines/omnipaxos/recovery.js',
        find: 'accepted: replay.accepted,',
        replace: 'accepted: replay.promised,',
      },
    ],
  },
  {
    name: 'omni-truncation-not-replayed',
    rule: 'R6: entries truncated before a crash stay truncated',
    engine,
    // In a simulation, new entries overwrite the truncated ones before a crash comes.
    detectedBy: 'engines/omnipaxos/recovery',
    edits: [
      {
        file: 'engines/omnipaxos/recovery.js',
        find: 'this.#truncate(record.from);',
        replace: '',
      },
    ],
  },
  {
    name: 'omni-read-unconfirmed',
    rule: 'R7: a leader reads only after a majority has confirmed its ballot',
    engine,
    edits: [
      {
        file: 'engines/omnipaxos/read-barrier.js',
        find: 'if (!includesMajority(peer.core.epoch, round.confirmed))\n            return;',
        replace: '',
      },
    ],
  },
  {
    name: 'omni-confirmed-under-any-ballot',
    rule: 'R7: a replica confirms a ballot only if that is still its promise',
    engine,
    edits: [
      {
        file: 'engines/omnipaxos/sequence-paxos.js',
        find: '!cannotPromise && this.#hasOtherBallot(from, ballot)',
        replace: 'false',
      },
    ],
  },
  {
    name: 'omni-adopted-end-not-read',
    rule: 'R7: a leader waits at least for the log that it adopted with its ballot',
    engine,
    edits: [
      {
        file: 'engines/omnipaxos/read-barrier.js',
        find: 'return Math.max(peer.decidedEnd, peer.adoptedEnd);',
        replace: 'return peer.decidedEnd;',
      },
    ],
  },
  {
    name: 'omni-read-index-unconfirmed',
    rule: 'R7: a leader answers a follower only after a majority has confirmed its ballot',
    engine,
    // With three replicas, the request itself is the confirmation.
    replicas: 5,
    edits: [
      {
        file: 'engines/omnipaxos/read-barrier.js',
        find: 'this.#requests.set(from, number);\n        this.#beginSoon();',
        replace:
          "this.#options.peer.send(from, { kind: 'read-index', number, end: this.#options.peer.decidedEnd });",
      },
    ],
  },
  {
    name: 'omni-read-index-not-awaited',
    rule: 'R7: a follower reads only after it has applied the log up to the read index',
    engine,
    edits: [
      {
        file: 'engines/omnipaxos/read-barrier.js',
        find: "('asking', number)) this.#finishOldest(round, end);",
        replace: "('asking', number)) this.#finishOldest(round, 0);",
      },
      // Otherwise the decided index arrives just before the answer.
      {
        file: 'engines/omnipaxos/read-barrier.js',
        find: 'peer.letDecide(follower, end);',
        replace: '',
      },
    ],
  },
  {
    name: 'omni-read-index-of-earlier-request',
    rule: 'R7: an answer to an earlier request of a follower does not count',
    engine,
    // A confirmation is late enough for another request to follow.
    setting: [{ file: 'sim/plan.js', find: 'random.below(3) === 0 ? 0.02 : 0', replace: '0.2' }],
    edits: [
      {
        file: 'engines/omnipaxos/read-barrier.js',
        find: "this.#roundsThrough('asking', number)",
        replace: "this.#roundsThrough('asking', this.#lastNumber)",
      },
    ],
  },
  {
    name: 'omni-missed-sync-never-asked-for',
    rule: 'OmniPaxos: a replica that is not synced asks its leader for a Prepare',
    engine,
    edits: [
      {
        file: 'engines/omnipaxos/sequence-paxos.js',
        find: 'this.phase = requestPrepare(this.#step, leader, this.#log);\n        }\n    }\n    #handlePrepare(',
        replace: '}\n    }\n    #handlePrepare(',
      },
      {
        file: 'engines/omnipaxos/core.js',
        find: "this.#step.send(peer, { kind: 'prepare-request', promised: this.log.promised });",
        replace: ';',
      },
    ],
  },
  {
    name: 'omni-silence-counted-without-request',
    rule: 'OmniPaxos: a peer is silent only while it owes a response',
    engine,
    detectedBy: 'engines/omnipaxos/rounds',
    edits: [{ file: 'engines/omnipaxos/judge/rounds.js', find: 'if (!peer.hasResponded)', replace: '' }],
  },
  {
    name: 'omni-held-entries-not-sent',
    rule: 'OmniPaxos: a follower outside the majority receives entries within 5 ms',
    engine,
    detectedBy: 'engines/omnipaxos/fanout',
    edits: [{ file: 'engines/omnipaxos/fanout.js', find: 'sendAll(id);', replace: ';' }],
  },
  {
    name: 'omni-held-entries-truncated',
    rule: 'OmniPaxos: a leader sends the entries that it has held back before it truncates them',
    engine,
    detectedBy: 'engines/omnipaxos/fanout',
    edits: [
      {
        file: 'engines/omnipaxos/sequence-paxos.js',
        find: 'Math.min(floor, this.#log.decidedEnd)',
        replace: '0',
      },
    ],
  },
  {
    name: 'omni-slow-majority-chosen-again',
    rule: 'OmniPaxos: rounds go to all followers after the chosen ones were slow',
    engine,
    detectedBy: 'engines/omnipaxos/fanout',
    edits: [
      { file: 'engines/omnipaxos/fanout.js', find: 'this.#roundsToAll = this.#backoffRounds;', replace: '' },
    ],
  },
  {
    name: 'omni-round-for-each-batch',
    rule: 'OmniPaxos: batches that arrive during a round share the next one',
    engine,
    detectedBy: 'engines/omnipaxos/fanout',
    edits: [{ file: 'engines/omnipaxos/omnipaxos-log.js', find: '!isRoundOpen &&', replace: '' }],
  },
  {
    name: 'omni-decision-lost-at-close',
    rule: 'OmniPaxos: a replica that closes writes its decided index',
    engine,
    detectedBy: 'engines/omnipaxos/peer',
    edits: [
      {
        file: 'engines/omnipaxos/peer.js',
        find: 'this.#closed = true; this.#recordDecided();',
        replace: 'this.#closed = true;',
      },
    ],
  },
  {
    name: 'omni-round-for-first-read',
    rule: 'OmniPaxos: the reads of one turn share a round',
    engine,
    detectedBy: 'engines/omnipaxos/read-barrier',
    edits: [
      {
        file: 'engines/omnipaxos/read-barrier.js',
        find: 'this.#options.clock.timer(0, () => this.#begin());',
        replace: 'this.#begin();',
      },
    ],
  },
  {
    name: 'omni-watermarks-not-repeated',
    rule: 'OmniPaxos: a peer that has ignored a watermark receives it again',
    engine,
    detectedBy: 'engines/omnipaxos/connections',
    edits: [
      {
        file: 'engines/omnipaxos/connections.js',
        find: 'session.heartbeats % heartbeatsPerRepetition !== 0',
        replace: 'true',
      },
    ],
  },
  {
    name: 'omni-claim-with-excused-peer',
    rule: 'OmniPaxos: only peers that have responded count towards a claim',
    engine,
    detectedBy: 'engines/omnipaxos/heartbeats',
    edits: [{ file: 'engines/omnipaxos/election.js', find: '&& this.hasMajorityResponded', replace: '' }],
  },
  {
    name: 'omni-excused-peer-not-asked',
    rule: 'OmniPaxos: a follower that loses its leader asks the others at once',
    engine,
    detectedBy: 'engines/omnipaxos/heartbeats',
    edits: [
      {
        file: 'engines/omnipaxos/core.js',
        find: 'this.#requestHeartbeats(this.#election.excused);',
        replace: '',
      },
    ],
  },
  {
    name: 'omni-excused-for-ever',
    rule: 'OmniPaxos: a report excuses a follower for one round',
    engine,
    detectedBy: 'engines/omnipaxos/heartbeats',
    edits: [{ file: 'engines/omnipaxos/heartbeats.js', find: 'this.#reported.clear();', replace: '' }],
  },
  {
    name: 'omni-excused-after-loss',
    rule: 'OmniPaxos: a follower that lacks a message is asked, so that it notices',
    engine,
    detectedBy: 'engines/omnipaxos/heartbeats',
    edits: [
      {
        file: 'engines/omnipaxos/heartbeats.js',
        find: 'sent.counter === request.sent.counter',
        replace: 'true',
      },
    ],
  },
  {
    name: 'late-denial-believed',
    rule: 'Slow members: a response from before the change of the leader says nothing about its successor',
    engine,
    detectedBy: 'engines/omnipaxos/judge',
    edits: [
      {
        file: 'engines/omnipaxos/judge/judge.js',
        find: ' || answeredSentMs < this.#term.ms',
        replace: '',
      },
    ],
  },
];
