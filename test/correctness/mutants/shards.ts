import type { Mutant } from './mutant.js';

type Change = readonly [file: string, find: string, replace: string];

const simulated = (name: string, rule: string, ...changes: Change[]): Mutant => ({
  ...{ name, rule, engine: 'omnipaxos', groups: 3 },
  edits: changes.map(([file, find, replace]) => ({ file: `${file}.js`, find, replace })),
});

/** For a bug that needs an order of events which random faults rarely produce. */
const testedBy =
  (detectedBy: string) =>
  (...mutant: Parameters<typeof simulated>): Mutant => ({ ...simulated(...mutant), detectedBy });

const inScenario =
  (scenario: NonNullable<Mutant['scenario']>) =>
  (...mutant: Parameters<typeof simulated>): Mutant => ({ ...simulated(...mutant), scenario });

const [ofStrangers, ofUsedCopies] = [
  inScenario('replacement-by-strangers'),
  inScenario('replacement-by-used-copies'),
];
const [ofLiveGroup, ofReturn] = [
  inScenario('replacement-of-live-group'),
  inScenario('return-of-replaced-group'),
];
const [reclaim, origin] = ['state/shards/reclaim', 'state/shards/origin'];
const ofRoom = testedBy('sim/room');
const [silence, standing] = ['api/shards/silence', 'api/shards/standing'];
const ofMover = testedBy('replica/mover');
const directed = testedBy('state/shards/moves');
const [ofLeases, ofReads] = [testedBy('state/shards/leases'), testedBy('api/shards/reads.real')];
const [ofBalancing, ofBackups] = [testedBy('sim/balancing'), testedBy('api/shards/backup.real')];
const [planner, backup] = ['state/shards/planner', 'api/shards/backup'];
const [leases, list, watch] = ['state/shards/leases', 'api/shards/spread-range', 'api/shards/spread-watch'];
const [steps, pieces, commands] = ['state/shards/move-steps', 'state/shards/pieces', 'state/shards/commands'];
const [ofErasure, ofRestores] = [testedBy('state/shards/erasure'), testedBy('api/shards/restore.real')];
const [ofOldCopy, ofRandomFiles] = [
  inScenario('take-over-of-old-copy'),
  testedBy('replica/state-file/random'),
];
const [joining, backend, stored] = [
  'api/shards/joining',
  'state/mvcc/disk/backend',
  'state/mvcc/disk/stored-versions',
];
const [mover, ledger] = ['replica/shards/mover', 'state/writes/apply'];

export const shardMutants: readonly Mutant[] = [
  simulated('no-lanes', 'S1: each group writes in its own lane', [
    commands,
    '? sharding?.group : undefined',
    '? 1 : undefined',
  ]),
  directed('advance-not-logged', 'S2: a closed revision stays closed after a restart', [
    commands,
    'store.advance(kind.value);',
    '',
  ]),
  directed('owner-before-barrier', 'S4: a read checks ownership after its barrier', [
    'api/call/route',
    'if (!holdings.every(isReadable)) return divert(attempt, refusalFor(sharding, task.ranges, true));',
    '',
  ]),
  directed('read-below-moved-history', 'S8: a read fails below the history that has moved with its keys', [
    'api/call/route',
    "view.oldestRevision = highest(holdings, 'oldest');",
    '',
  ]),
  simulated(
    'get-without-owner',
    'S4: a read checks ownership',
    ['state/parts/keys', 'sharding && !servesKey(', 'false && !servesKey('],
    ['api/call/route', "request.key !== ''", 'false'],
  ),
  simulated('writes-while-frozen', 'S4: a frozen range takes no write', [
    'state/shards/holdings',
    '|| phase === Phase.CANCELLED',
    '|| phase === Phase.CANCELLED || phase === Phase.FROZEN',
  ]),
  simulated('serves-before-release', 'S5: the target serves only after the release', [
    'state/shards/holdings',
    '|| phase === Phase.CANCELLED',
    '|| phase === Phase.CANCELLED || phase === Phase.COMPLETE',
  ]),
  simulated(
    'release-before-complete',
    'S5: a release needs a complete target',
    [
      mover,
      'await this.#freeze();',
      'return this.#freeze().then(() => this.#step(move.source, Step.RELEASE));',
    ],
    [steps, 'if (phase !== Phase.COMPLETE)', 'if (phase !== Phase.COMPLETE && phase !== Phase.INCOMING)'],
  ),
  directed('release-after-cancel', 'S5: a cancelled move is not released', [
    steps,
    'return phase === Phase.FROZEN ?',
    'return phase === Phase.FROZEN || phase === Phase.CANCELLED ?',
  ]),
  simulated('cancel-after-release', 'S5: a released move is not cancelled', [
    steps,
    'return isLeaving(holding) ?',
    'return isLeaving(holding) || phase === Phase.RELEASED ?',
  ]),
  directed('no-move-numbers', 'S6: the steps of earlier moves are ignored', [
    steps,
    'part.move >= move.number',
    'part.move === move.number',
  ]),
  simulated('no-floor', 'S7: the target continues above the revision of the source', [
    steps,
    'store.advance(floor + 1);',
    '',
  ]),
  directed(
    'floor-at-freeze',
    'S7: the floor is the revision at the release',
    [steps, 'phase: Phase.RELEASED, floor: store.revision', 'phase: Phase.RELEASED'],
    [steps, '{ phase: Phase.FROZEN }', '{ phase: Phase.FROZEN, floor: store.revision }'],
  ),
  simulated('history-stays', 'S8: the history moves with the keys', [
    steps,
    'Math.max(store.compactRevision,',
    'Math.max(store.revision,',
  ]),
  directed('history-not-held', 'S8: the source keeps the history during a move', [
    commands,
    'store.holdHistory(',
    'void (',
  ]),
  simulated('moved-history-unread', 'S8: a moved version is read at its original revision', [
    'state/mvcc/reader',
    'version.origin.revision <= revision',
    'false',
  ]),
  simulated('shortcut-over-moved-versions', 'S8: the state file finds moved versions', [
    'state/mvcc/disk/commit',
    'change.origin ||',
    '',
  ]),
  directed('no-cursor', 'S9: pieces follow the cursor', [
    steps,
    'piece?.next?.pieces === cursor.pieces + 1',
    'true',
  ]),
  inScenario('late-join')('late-join-ends-drain', 'groups: a join does not undo a later drain or removal', [
    'api/shards/joining',
    'this.#checkStays(group, before);',
    ';',
  ]),
  inScenario('paged-lists')('page-counts-moved-keys', 'S16: each page has the count of its revision', [
    'api/etcd/page-counts',
    '&& hasRange(between)',
    '',
  ]),
  ofMover('piece-of-other-cursor', 'S9: a piece that was read ahead is sent only after its own predecessor', [
    mover,
    'isDeepStrictEqual(following?.from, target.cursor)',
    'following?.from.pieces === target.cursor.pieces',
  ]),
  ofMover('piece-in-one-turn', 'moves: the source serves requests while it reads a piece', [
    'replica/shards/local-group',
    'slices.isOver()',
    'false',
  ]),
  simulated('last-piece-before-freeze', 'S9: only a frozen range has a last piece', [
    pieces,
    'isCaughtUp && phase === Phase.FROZEN',
    'isCaughtUp',
  ]),
  simulated('moves-overlap', 'S10: a key has one move at a time', [
    'state/shards/map',
    'moving.has(shard) ||',
    '',
  ]),
  simulated('finish-before-drop', 'S10: a move ends after the source has deleted its copy', [
    mover,
    'await this.#repeat(move.source, Step.DROP, Phase.RELEASED);',
    'this.local.options.settings.clock.timer(2000, () => this.#repeat(move.source, Step.DROP, Phase.RELEASED).catch(() => undefined));',
  ]),
  simulated(
    'doubt-goes-elsewhere',
    'S11: a write in doubt is retried in its session only',
    ['client/endpoints/shard-routes', "operation.kind === 'get' ?", 'true ?'],
    ['client/endpoints/shard-routes', 'readLimitMs = 3000', 'readLimitMs = 300'],
  ),
  directed('not-here-not-recorded', 'S11: a session records that the key was elsewhere', [
    ledger,
    'sessions.record(',
    'if (result !== notHere) sessions.record(',
  ]),
  directed('owner-before-session', 'S11: the record of the session comes before ownership', [
    'state/writes/apply',
    'const decision = session &&',
    'if (!isOwned(state, operation)) return notHere; const decision = session &&',
  ]),
  directed('request-ids-stay', 'S12: request ids move with their keys', [
    pieces,
    '&& this.#readRequests(data)',
    '',
  ]),
  directed('refusal-under-request-id', 'S12: no request id records that the key was elsewhere', [
    'state/writes/apply',
    'if (result === undefined) {',
    'if (result === notHere && requestId) state.requests.record(requestId, identity, result); if (result === undefined) {',
  ]),
  {
    ...simulated(
      'plain-session-skips-home',
      'S12: a write with a session asks the group of the session first',
      ['api/shards/routed-operations', 'home !== number', 'false'],
    ),
    detectedBy: 'api/shards/routing.real',
  },
  simulated('groups-not-level', 'S3: each group advances to the highest revision', [
    'replica/shards/coordinator',
    'Math.max(this.#level, local.revision)',
    'local.revision',
  ]),
  simulated('compaction-stays-at-root', 'S3: each group repeats the last Compact', [
    'api/query-executor',
    'compacted > (local.sharding?.compacted ?? 0)',
    'false',
  ]),
  ofReads('changes-at-base-stay', 'S8: the changes of the compacted revision move too', [
    pieces,
    'Math.max(0, base - 1)',
    'base',
  ]),
  simulated('lease-stays', 'S13: a key moves with its lease', [pieces, 'lease: found.lease,', '']),
  simulated('lease-forgotten-early', 'S13: a lease ends in all of its spans before its id is free', [
    'api/shards/shared-leases',
    'shareOf(ending).spans.flatMap(',
    'shareOf(ending).spans.slice(1).flatMap(',
  ]),
  ofLeases('adoption-beyond-quota', 'quota: the copy of a lease needs room', [
    leases,
    '!admits(1, 0)',
    'false',
  ]),
  ofLeases('moved-leases-beyond-quota', 'quota: the leases of a piece need room', [
    steps,
    '+ newLeases.length',
    '',
  ]),
  ofLeases('shared-while-ending', 'S13: an ending lease gets no further span', [
    leases,
    'lease === undefined || !isTimed(lease)',
    'lease === undefined',
  ]),
  ofLeases('no-lease-fence', 'S14: a late adoption is refused', [
    leases,
    'kind.value === fenceOf(sharding, name.id)',
    'true',
  ]),
  ofLeases('fence-stays', 'S14: a move raises the fences', [steps, 'withRaisedFence(next)', 'next']),
  ofLeases('adoption-outlasts-move', 'S14: adoptions end with a move', [
    steps,
    'pruneCopies(context.store, move);',
    '',
  ]),
  ofLeases('lease-ends-while-frozen', 'S15: the end of a lease waits for a frozen range', [
    leases,
    'every(isWritable)',
    'every(isReadable)',
  ]),
  ofLeases('lease-ends-by-id', 'S15: an end names its grant', [
    leases,
    'shareOf(present).grant === name.grant',
    'true',
  ]),
  simulated('revision-of-first-group', 'S16: a list has the highest revision of its groups', [
    'api/shards/queries',
    'Math.max(found, revision)',
    'found || revision',
  ]),
  simulated(
    'read-not-closed',
    'S16: each group closes the revision of a list',
    [list, 'value: { span, revision, kind }', 'value: { span, revision: 0, kind }'],
    [
      'api/etcd/kv',
      'requestedRevision(request) ?? view.revision',
      'Math.min(requestedRevision(request) ?? Infinity, view.revision)',
    ],
  ),
  simulated('watch-does-not-wait', 'S17: an event waits until all groups have closed its revision', [
    watch,
    'this.#deliver(through);',
    'this.#deliver(Math.max(...sources.map((source) => source.through)));',
  ]),
  simulated('watch-at-old-owner', 'S17: a watch leaves a group with its keys', [
    'api/etcd/watch-feed',
    'this.beforeRead?.();',
    '',
  ]),
  simulated(
    'watch-before-active',
    'S17: a watch reads the changes before an activation at their original revisions',
    ['state/shards/holdings', '&& revision > holding.activatedAt', ''],
  ),
  ofReads('moved-changes-unsorted', 'S17: moved changes are paged by their original revisions', [
    'state/shards/moved-changes',
    'revisionOf(change) <= lastKept()',
    'modRevision <= lastKept()',
  ]),
  ofReads('key-does-not-cover-folder', 'S18: the revision of a key covers the keys below it', [
    'api/call/placement',
    '`${key}/`',
    '`${key}\\0`',
  ]),
  ofReads('named-revision-open', 'S19: the revision before a watch is closed', [
    'api/shards/routed-feed',
    'isAhead ? named : latest',
    'latest',
  ]),
  ofReads('any-revision-closed', 'S19: only a revision that a group has reached is closed', [
    'api/shards/queries',
    'response.revision >= revision',
    'true',
  ]),
  testedBy('api/shards/copy-memory')('read-without-room', 'S29: a read without room drops its response', [
    'api/shards/relay',
    'response.isHeld && share.tryGrow(bytes)',
    'true',
  ]),
  ofReads('progress-of-the-stream', 'S21: progress belongs to a watch', [
    'api/etcd/watch',
    'this.#watches.size === 1 ? watchId : watch.id',
    'watchId',
  ]),
  directed('reply-without-history', 'S20: a rebuilt response needs the history of its keys', [
    'state/shards/replies',
    'Math.min(before, oldestRevision) < oldest',
    'false',
  ]),
  directed('reply-after-drop', 'S20: a rebuilt response does not see the deletion of a moved range', [
    'state/mvcc/reader',
    'version.modRevision <= horizon',
    'true',
  ]),
  ofBalancing('burst-moves-shards', 'balancing: an uneven load must last', [
    'replica/shards/coordinator',
    '> windowMs.longest',
    '>= 0 && this.isUneven(planner)',
  ]),
  ofBalancing('silent-group-receives', 'balancing: a silent group gets no shard', [
    'state/shards/accounts',
    '&& !measurements.silent.has(number)',
    '',
  ]),
  ofRoom('move-begins-without-room', 'room: sizes are compared before a move', [mover, '!fits ||', '']),
  ofRoom('move-uses-the-margin', 'room: a target keeps its margin during a move', [
    mover,
    'pieceBytes(next.piece)) > this.#spareBytes',
    'pieceBytes(next.piece)) < 0',
  ]),
  ofRoom('quotas-not-weighed', 'room: bytes are divided in proportion to the quotas', [
    'state/shards/accounts',
    'byQuota = weighsQuotas',
    'byQuota = false',
  ]),
  ofRoom('full-group-waits', 'room: a full group is relieved at once', [
    'replica/shards/coordinator',
    'planner.isUrgent ||',
    '',
  ]),
  ofRoom('given-up-for-good', 'room: a move that was given up is retried', [
    'replica/shards/retries',
    'nowMs >= dueMs',
    'false',
  ]),
  ofRoom('cancelled-move-retried', 'room: a move that an operator has cancelled is not retried', [
    'replica/shards/retries',
    '|| shard.problem === cancelledByOperator',
    '',
  ]),
  ofBalancing('shards-never-merge', 'balancing: small neighbours are merged', [
    planner,
    'plan.merges = this.#merges();',
    ';',
  ]),
  ofBackups('backup-loses-leases', 'backups: a lease keeps its TTL', [
    backup,
    'if (isTimed(lease))',
    'if (false)',
  ]),
  ofBackups('backup-loses-values', 'backups: the second pass reads the values', [
    backup,
    'revision, hasValues, signal))',
    'revision, false, signal))',
  ]),
  ofStrangers('replaced-by-cluster-in-use', 'S22: only a restored cluster gives up its data', [
    reclaim,
    'if (!isEmpty(auth, store))',
    'if (false)',
  ]),
  ofStrangers('replaced-by-other-origin', 'S22: the data comes from this cluster', [
    reclaim,
    "origin.clusterId !== '' &&",
    'false &&',
  ]),
  ofStrangers('replaced-by-other-group', 'S22: a salvaged file replaces its own group only', [
    reclaim,
    'origin.group !== group',
    'false',
  ]),
  ofUsedCopies('replaced-by-written-copy', 'S22: no client has written since the restore', [
    origin,
    'origin.revision === store.revision &&',
    '',
  ]),
  ofUsedCopies('origin-checked-by-proposer-only', 'S22: the origin is checked when the command is applied', [
    commands,
    'context.version.hasOrigins ?',
    'false ?',
  ]),
  ofUsedCopies('expiry-counts-as-write', 'S22: an expiry is no write of a client', [
    origin,
    'origin?.revision === fromRevision',
    'false',
  ]),
  ofLiveGroup('reclaimed-for-other-group', 'S22: a replacement continues for the same keys only', [
    reclaim,
    'haveSameKeys(kept, spans)',
    'true',
  ]),
  ofLiveGroup('lost-after-one-attempt', 'S23: a group is lost after 10 s of silence', [
    silence,
    'waitedMs < lostAfterMs',
    'waitedMs < 1500',
  ]),
  ofLiveGroup('lost-at-one-address', 'S23: all addresses are tried', [
    silence,
    'of group.peerAddresses)',
    'of group.peerAddresses.slice(1))',
  ]),
  ofLiveGroup('return-during-reclaim', 'S23: the silence lasts until the map changes', [
    joining,
    'silence.check();',
    ';',
  ]),
  inScenario('concurrent-replacements')('successor-replaced', 'S23: the evidence holds for one cluster', [
    commands,
    'clusterId !== lostClusterId &&',
    'false &&',
  ]),
  ofReturn('replaced-group-serves', 'S24: a replaced group releases its keys', [
    standing,
    'isUnlisted !== true',
    'true',
  ]),
  ofReturn('replaced-group-asks-root-only', 'S24: the map of any group counts', [
    standing,
    '[root, ...next]',
    '[root]',
  ]),
  ofReturn('released-by-old-map', 'S24: only a later map counts', [
    standing,
    'version > senderVersion &&',
    '',
  ]),
  simulated('removed-before-drained', 'S25: a group is removed when nothing needs it', [
    'state/shards/map-changes',
    'isInUse ||',
    '',
  ]),
  inScenario('power-cut-after-drain')('drained-during-move', 'S25: a drain ends with its last move', [
    'api/shards/methods',
    'isMoving: moving.has(shard)',
    'isMoving: false',
  ]),
  ofErasure('moved-keys-stay', 'S26: a move frees what it leaves behind', [
    steps,
    '!version.erasesMovedKeys',
    'true',
  ]),
  ofErasure('erased-from-the-cursor', 'S26: keys that an earlier state version has deleted are erased too', [
    steps,
    'cursor.revision > 0 ?',
    'true ?',
  ]),
  ofErasure('snapshot-without-borders', 'S26: a snapshot has the chunks of an erased history', [
    'state/snapshot/chunks',
    'version.erasesMovedKeys &&',
    'false &&',
  ]),
  ofErasure('recounted-chunks-not-stored', 'S26: a state file has the counters after an erasure', [
    backend,
    'this.#unstored?.recount(firstRevision);',
    ';',
  ]),
  ofErasure('erasures-not-stored', 'S26: a start knows what is erased', [
    'state/mvcc/disk/file',
    'readErasures(table)',
    '[]',
  ]),
  ofErasure('purged-under-a-reader', 'S26: a purge waits for earlier readers', [
    stored,
    'this.#horizons.now, this.#horizons.before',
    'Infinity',
  ]),
  ofErasure('read-after-a-purge', 'S26: a reader of purged keys fails', [
    stored,
    '|| horizon < this.#purgedRevision',
    '',
  ]),
  ofErasure('purged-under-a-deletion', 'S26: a purge waits for deferred deletions', [
    backend,
    'this.#firstDeferredRevision() - 1',
    'Infinity',
  ]),
  ofRandomFiles('purge-takes-returned-keys', 'S26: a purge leaves the keys that have returned', [
    'state/mvcc/disk/purge',
    'if (entry.modRevision <= revision)',
    '',
  ]),
  directed('reply-from-purged-history', 'S20: no response is built from purged keys', [
    'state/reads/read-view',
    'revision < this.#pin().backend.purgeRevision',
    'false',
  ]),
  inScenario('loss-during-move')(
    'move-of-lost-group-stays',
    'S27: the intact group ends the move of a lost one',
    [mover, 'if (this.#isAlone)', 'if (false)'],
  ),
  inScenario('late-switch')(
    'switched-to-lost-group',
    'S27: the map gives no keys to a group that is given up',
    ['state/shards/map-changes', 'isVacant(groupOf(map, move.target))', 'false'],
  ),
  inScenario('late-switch')('released-keys-not-taken-back', 'S27: a source keeps its whole copy', [
    steps,
    'isUndropped(holding, sharding)',
    'false',
  ]),
  ofOldCopy('take-over-keeps-leased-keys', 'S27: no key outlives a lease that the lost group has ended', [
    steps,
    'yield* deleteLeased(store, anyLease, keyRangeOf(move), budget);',
    ';',
  ]),
  ofOldCopy('take-over-reuses-revisions', 'S27: a take-over passes the revisions of the lost group', [
    steps,
    'store.advance(store.revision + revisionMargin);',
    '',
  ]),
  inScenario('loss-of-both-groups')(
    'move-between-lost-groups-stays',
    'S27: a move between two lost groups ends',
    ['state/shards/map-changes', '!isLost(source) || !isLost(target)', 'true'],
  ),
  ofRestores('group-of-another-restore', 'S28: only the groups of one restore join', [
    'backup/restore/selection',
    '[origin, saved, restore, number]',
    '[number]',
  ]),
  ofRestores('oldest-copy-restored', 'S28: the newest copy of a range is restored', [
    'state/shards/restore',
    'other.through - one.through',
    'one.through - other.through',
  ]),
  directed('restored-group-times-leases', 'S28: only group 1 expires restored leases', [
    'state/machine',
    'turnIntoCopies(versions);',
    ';',
  ]),
  ofRestores('replaced-without-moved-keys', 'S22: a restored group has all keys of the lost one', [
    reclaim,
    'lacked !== undefined',
    'false',
  ]),
];
