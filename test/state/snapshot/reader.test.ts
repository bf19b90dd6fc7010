import { expect } from 'chai';
import { incarnation, replicaId } from '../../../src/replicated-log/ids.js';
import { foundedBy } from '../../../src/replicated-log/membership.js';
import { Hasher } from '../../../src/runtime/hash.js';
import { emptyText, hashText } from '../../../src/runtime/hashed-text.js';
import {
  defaultSessionParameters,
  keyLimitBytes,
  valueLimitBytes,
  type SessionParameters,
  keptRequestLimits,
} from '../../../src/state/limits.js';
import { KeyValueStateMachine } from '../../../src/state/machine.js';
import { clientId, type Command } from '../../../src/state/operation.js';
import {
  InvalidSnapshot,
  chunkLimitBytes,
  type EntryFragment,
  type SnapshotHeader,
  type ChunkContent,
  type SessionFragment,
} from '../../../src/state/chunks/format.js';
import { decodeChunk, encodeChunk } from '../../../src/state/snapshot/wire.js';
import { snapshotChecksum } from '../../../src/state/snapshot/writer.js';
import { stateVersions } from '../../../src/state/versions.js';
import { deleteCommand, named, putCommand, session, writeCommand } from '../../support/commands.js';
import { applyEach, chunksOf } from '../../support/key-value-states.js';
import { thrown } from '../../support/rejection.js';

const sessionParameters = defaultSessionParameters;
const members = [1, 2, 3].map((id) => ({ id: replicaId(id), address: `host-${id}:4000` }));
const open: Command = { kind: 'open-session', idOffset: 0 };

/** A small state with every kind of content in format 1. */
const smallState = (): KeyValueStateMachine => {
  const machine = new KeyValueStateMachine({ sessionParameters, members, initialStateVersion: 3 });
  applyEach(machine, [
    open,
    open,
    open,
    writeCommand(session(2, 1), 'put', 'a', 'v'.repeat(valueLimitBytes)),
    writeCommand(session(2, 2), 'append', 'a', 'x'),
    writeCommand(session(2, 3), 'put', 'a', 'some é€😀 text'),
    writeCommand(session(1, 7, 6), 'append', 'b', ''),
    writeCommand(session(1, 8, 6), 'put-hash', 'a', 'x'),
    writeCommand(session(1, 9, 6), 'put', 'é', '1234567'),
    { kind: 'close-session', clientId: clientId(3) },
  ]);
  return machine;
};

/** A small state with every kind of content in format 2, and in format 3 with a change of the members. */
const versionedState = (initialStateVersion?: number): KeyValueStateMachine => {
  const machine = new KeyValueStateMachine({
    sessionParameters,
    members,
    ...(initialStateVersion !== undefined && { initialStateVersion }),
  });
  applyEach(machine, [
    ...members.map(({ id, address }): Command => ({
      kind: 'register',
      id,
      directory: incarnation(`disk-${id}`),
      address,
    })),
    { kind: 'change-members', epoch: 0, add: [], remove: [replicaId(3)] },
    open,
    open,
    {
      kind: 'store-write',
      session: session(1, 1),
      operation: { kind: 'grant-lease', id: '-7', ttlSeconds: 9 },
    },
    putCommand(session(1, 2), 'a', '\xff', '-7'),
    writeCommand(session(2, 1), 'put', 'é', 'some text'),
    writeCommand(session(2, 2), 'put-hash', 'a', 'x'),
    writeCommand(session(2, 3), 'put', 'b', 'first'),
    deleteCommand(session(1, 3), 'b'),
    writeCommand(session(2, 4), 'put', 'b', 'second'),
    deleteCommand(session(1, 4), 'é'),
    { kind: 'store-write', session: session(1, 5), operation: { kind: 'compact', revision: 99 } },
    named(writeCommand(session(1, 6), 'put-hash', 'a', 'x'), 'first'),
    named(putCommand(session(1, 7), 'a', 'v'), 'second'),
    named(writeCommand(session(1, 8), 'put', 'a', 'w'), 'first'),
  ]);
  return machine;
};

function withForgottenRequests(): KeyValueStateMachine {
  const machine = versionedState();
  const result = { kind: 'put-hash', previousValue: 'v'.repeat(129) } as const;
  const writeHash = { first: 1, second: 2 };
  machine.requests.keep({ id: 'long', startMs: 9, owner: 7, key: 'k', writeHash, result }, keptRequestLimits);
  machine.requests.kept.addForgotten([{ fromMs: 3, throughMs: 5 }]);
  return machine;
}

let chunks: Uint8Array[];
let contents: ChunkContent[];

const writeSmallState = (): void => {
  chunks = chunksOf(smallState());
  contents = chunks.map(decodeChunk);
};

const build = (changed: readonly Uint8Array[], parameters: SessionParameters = sessionParameters): void => {
  const builder = new KeyValueStateMachine({ sessionParameters: parameters }).builder();
  for (const chunk of changed) builder.take(chunk);
  builder.finish();
};
/** Encodes the contents with their original digest and a correct hash. */
const withValidHash = (changed: readonly ChunkContent[]): Uint8Array[] => {
  const hash = new Hasher();
  return changed.map((content) => {
    if (content.kind === 'footer')
      return encodeChunk({ ...content, checksum: snapshotChecksum(content.checksum.subarray(0, -8), hash) });
    const chunk = encodeChunk(content);
    hash.bytes(chunk);
    return chunk;
  });
};

/** Returns the names of the changed snapshots that are accepted. */
const accepted = (changes: Iterable<readonly [what: string, chunks: readonly Uint8Array[]]>): string[] => {
  const names: string[] = [];
  for (const [what, changed] of changes) {
    try {
      build(changed);
      names.push(what);
    } catch {
      continue;
    }
  }
  return names;
};

function* withBytesChanged(masks: readonly number[]): Generator<readonly [string, readonly Uint8Array[]]> {
  for (const [index, chunk] of chunks.entries()) {
    for (let at = 0; at < chunk.length; at += 1) {
      for (const mask of masks) {
        const changed = Uint8Array.from(chunk);
        changed[at]! ^= mask;
        yield [`byte ${at} of chunk ${index} ^ ${mask}`, chunks.with(index, changed)];
      }
    }
  }
}

function* withBytesMissing(): Generator<readonly [string, readonly Uint8Array[]]> {
  for (const [index, chunk] of chunks.entries()) {
    for (let length = 0; length < chunk.length; length += 1) {
      yield [`chunk ${index} cut to ${length}`, chunks.with(index, chunk.subarray(0, length))];
      yield [
        `chunk ${index} without byte ${length}`,
        chunks.with(index, Buffer.concat([chunk.subarray(0, length), chunk.subarray(length + 1)])),
      ];
    }
  }
}

function* withPiecesMoved(): Generator<readonly [string, readonly Uint8Array[]]> {
  for (const [index, chunk] of chunks.entries()) {
    yield [`without chunk ${index}`, chunks.toSpliced(index, 1)];
    yield [`ended before chunk ${index}`, chunks.slice(0, index)];
    for (const to of chunks.keys()) {
      yield [`chunk ${index} again at ${to}`, chunks.toSpliced(to, 0, chunk)];
      if (to !== index)
        yield [`chunk ${index} moved to ${to}`, chunks.toSpliced(index, 1).toSpliced(to, 0, chunk)];
      if (to > index)
        yield [`chunks ${index} and ${to} swapped`, chunks.with(index, chunks[to]!).with(to, chunk)];
    }
  }
}

const formats = [
  { format: 1, state: smallState, kinds: ['header', 'sessions', 'entries', 'footer'] },
  {
    format: 2,
    state: () => versionedState(4),
    kinds: ['header', 'sessions', 'requests', 'leases', 'newest', 'superseded', 'footer'],
  },
  {
    format: 3,
    state: withForgottenRequests,
    kinds: [
      'header',
      'sessions',
      'requests',
      'kept-requests',
      'kept-requests',
      'leases',
      'newest',
      'superseded',
      'footer',
    ],
  },
];

for (const { format, state, kinds } of formats)
  describe(`a damaged snapshot of format ${format} is rejected`, () => {
    before(() => {
      chunks = chunksOf(state());
      contents = chunks.map(decodeChunk);
    });

    it('unlike the undamaged one, which has every kind of chunk', () => {
      build(chunks);
      expect(contents.map(({ kind }) => kind)).to.deep.equal(kinds);
    });

    it('if any bit or byte is flipped', () => {
      expect(accepted(withBytesChanged([1, 2, 4, 8, 16, 32, 64, 128, 255]))).to.deep.equal([]);
    });

    it('if any chunk is truncated or lacks a byte', () => {
      expect(accepted(withBytesMissing())).to.deep.equal([]);
    });

    it('if any chunk is missing, duplicated or moved', () => {
      expect(accepted(withPiecesMoved())).to.deep.equal([]);
    });

    it('and the builder accepts no valid chunk after an error', () => {
      const builder = new KeyValueStateMachine({ sessionParameters }).builder();
      expect(() => builder.take(chunks[1]!)).to.throw(InvalidSnapshot, 'not with its header');
      for (const chunk of chunks) {
        expect(() => builder.take(chunk))
          .to.throw('accepts no more chunks')
          .and.match(/not with its header/);
      }
      expect(() => builder.finish()).to.throw('accepts no more chunks');
      expect(() => builder.install()).to.throw('only a finished snapshot');
    });
  });

describe('InvalidSnapshot describes', () => {
  let header: SnapshotHeader;
  let first: SessionFragment;
  let second: SessionFragment;
  let a: EntryFragment;
  let b: EntryFragment;
  let c: EntryFragment;

  before(() => {
    writeSmallState();
    const [begin, sessions, entries] = contents;
    if (begin?.kind !== 'header' || sessions?.kind !== 'sessions' || entries?.kind !== 'entries') {
      throw new Error('the small state has other chunks');
    }
    header = begin.header;
    [first, second] = [sessions.sessions[0]!, sessions.sessions[1]!];
    [a, b, c] = [entries.entries[0]!, entries.entries[1]!, entries.entries[2]!];
  });

  const problemOf = (changed: readonly ChunkContent[], parameters?: SessionParameters): string =>
    thrown(() => build(changed.map(encodeChunk), parameters), InvalidSnapshot).message;
  const withHeader = (changes: Partial<SnapshotHeader>): ChunkContent[] => [
    { kind: 'header', header: { ...header, ...changes } },
    ...contents.slice(1),
  ];
  const withSessions = (changed: readonly SessionFragment[]): ChunkContent[] =>
    contents.with(1, { kind: 'sessions', sessions: changed });
  const withEntries = (...changed: readonly EntryFragment[]): ChunkContent[] =>
    contents.with(2, { kind: 'entries', entries: changed });

  it('different session parameters, with both values', () => {
    const problem = problemOf(contents, { ...sessionParameters, sequenceWindow: 512 });
    expect(problem).to.include('window 1024; this replica uses').and.to.include('window 512');
  });

  it('an unsupported format or state version, with the supported ones', () => {
    expect(problemOf(withHeader({ formatVersion: 6 }))).to.include(
      'format version is 6; this release supports up to 5',
    );
    expect(problemOf(withHeader({ stateVersion: stateVersions.maximum + 1 }))).to.include(
      `state version is ${stateVersions.maximum + 1}; this release supports 1 to ${stateVersions.maximum}`,
    );
    expect(problemOf(withHeader({ stateVersion: 4 }))).to.include(
      'format version is 1, which does not match state version 4',
    );
    expect(problemOf(withHeader({ stateVersion: 5 }))).to.include(
      'format version is 1, which does not match state version 5',
    );
    expect(problemOf(withHeader({ stateVersion: 0 }))).to.include('state version is 0');
  });

  it('wrong counts', () => {
    expect(problemOf(withHeader({ entryCount: 4 }))).to.include('has 3 entries; its header counts 4');
    expect(problemOf(withHeader({ sessionCount: 1 }))).to.include('has 2 sessions; its header counts 1');
  });

  it('a membership that no commands lead to', () => {
    const [begin, ...rest] = chunksOf(versionedState()).map(decodeChunk);
    if (begin?.kind !== 'header') throw new Error('the versioned state has no header');
    const membership = { ...begin.header.membership, epochs: [] };
    expect(problemOf([{ kind: 'header', header: { ...begin.header, membership } }, ...rest])).to.include(
      'its membership is invalid: it has 0 epochs',
    );
  });

  it('changes of the last slot and the members, which the digest of format 1 does not cover', () => {
    const changes: Partial<SnapshotHeader>[] = [
      { through: 10 },
      { through: undefined },
      { membership: foundedBy([replicaId(1)]) },
    ];
    for (const change of changes) expect(problemOf(withHeader(change))).to.include('its digest and hash are');
  });

  it('contents with a wrong digest but a valid hash', () => {
    const ascending = { ...c, key: hashText('ö') };
    const [reply] = second.replies;
    const changes: ChunkContent[][] = [
      withEntries({ ...a, value: hashText('another') }, b, c),
      withEntries(a, b, ascending),
      withSessions([{ ...first, usedAt: first.usedAt - 1 }, second]),
      withSessions([first, { ...second, usedAt: second.usedAt - 1 }]),
      withSessions([{ ...first, acknowledgedThrough: 1, replies: first.replies.slice(1) }, second]),
      withSessions([first, { ...second, replies: second.replies.slice(1) }]),
      withSessions([
        first,
        { ...second, replies: second.replies.with(0, { ...reply!, result: { kind: 'put' } }) },
      ]),
      withSessions([first, { ...second, id: clientId(3) }]),
      withHeader({ nextClientId: 5 }),
      withHeader({ sessionUses: 100 }),
    ];
    for (const [index, content] of changes.entries()) {
      expect(() => build(withValidHash(content)), `content ${index}`).to.throw('its digest and hash are');
    }
    build(withValidHash(contents));
  });

  it('entries that are out of order or exceed a limit', () => {
    expect(problemOf(withEntries(b, a, c))).to.include('key "a" is out of order');
    expect(problemOf(withEntries(a, a, b))).to.include('key "a" is out of order');
    expect(problemOf(withEntries({ key: emptyText, value: emptyText }, b, c))).to.include('empty key');
    const large = { key: hashText('k'.repeat(keyLimitBytes + 1)), value: emptyText };
    expect(problemOf(withEntries(large, c))).to.include('key of 4097 bytes; the limit is 4096');
    expect(problemOf(withEntries())).to.include('a chunk is empty');
  });

  it('a value that exceeds its limit over several chunks, or has an empty fragment', () => {
    const fragment: ChunkContent = {
      kind: 'entries',
      entries: [{ key: hashText('ü'), value: hashText('v'.repeat(valueLimitBytes / 8)) }],
    };
    const fragments = Array<ChunkContent>(9).fill(fragment);
    expect(problemOf(contents.toSpliced(3, 0, ...fragments))).to.include(
      'value of 1179648 bytes; the limit is 1048576',
    );
    const emptyFragment: ChunkContent = {
      kind: 'entries',
      entries: [{ key: hashText('é'), value: emptyText }],
    };
    expect(problemOf(contents.toSpliced(3, 0, emptyFragment))).to.include('continues with nothing');
  });

  it('sessions that are out of order, duplicated or never issued', () => {
    expect(problemOf(withSessions([second, first]))).to.include(
      `session ${first.id} is out of the order of use`,
    );
    expect(problemOf(withSessions([first, first]))).to.include('out of the order of use');
    expect(problemOf(withSessions([first, { ...second, usedAt: 10 }]))).to.include('out of the order of use');
    expect(problemOf(withSessions([first, { ...second, id: clientId(4) }]))).to.include('not below 4');
    const twice = () => build(withSessions([first, { ...second, id: first.id }]).map(encodeChunk));
    expect(twice).to.throw('occurs twice');
  });

  it('replies out of order or outside the window, and inconsistent fragments of a session', () => {
    const [, ...rest] = second.replies;
    expect(problemOf(withSessions([first, { ...second, replies: second.replies.toReversed() }]))).to.include(
      'is outside',
    );
    const far = [...rest, { sequence: 6 + 1025, result: { kind: 'put' } as const, writeHash: undefined }];
    expect(problemOf(withSessions([first, { ...second, replies: far }]))).to.include('sequence 1031');
    const withContinuation = (fragment: SessionFragment): ChunkContent[] =>
      contents.toSpliced(2, 0, { kind: 'sessions', sessions: [fragment] });
    expect(problemOf(withContinuation({ ...second, acknowledgedThrough: 5 }))).to.include(
      'the fragments of session',
    );
    expect(problemOf(withContinuation({ ...second, usedAt: second.usedAt - 1 }))).to.include(
      'the fragments of session',
    );
    expect(problemOf(withContinuation({ ...second, replies: [] }))).to.include('continues with nothing');
    expect(problemOf(withContinuation({ ...second, replies: second.replies.slice(-1) }))).to.include(
      'continues with no text',
    );
  });

  it('chunks that are too large, of an unknown kind, or not valid UTF-8', () => {
    expect(() => build([new Uint8Array(chunkLimitBytes + 1)])).to.throw('262145 bytes; the limit is 262144');
    expect(() => build([Uint8Array.from([0x7a, 0])])).to.throw('of a kind unknown');
    const broken = Buffer.from(chunks[2]!);
    broken[broken.indexOf('é')] = 0xff;
    expect(() => build(chunks.with(2, broken))).to.throw(TypeError);
  });
});

describe('a snapshot of a state with a wrong digest', () => {
  it('throws instead of yielding the footer', () => {
    const machine = versionedState();
    Object.assign(machine.versions.get('b')!, { value: 'Second' });
    const written: Uint8Array[] = [];
    const write = () => {
      for (const chunk of machine.snapshot().chunks()) written.push(chunk);
    };
    expect(write).to.throw('The state in memory is damaged: rebuild this replica');
    expect(written).to.have.lengthOf(6);
  });
});
