import { expect } from 'chai';
import * as fc from 'fast-check';
import {
  ExchangeRequest,
  ExchangeResponse,
  type Message as WireMessage,
} from '../../../gen/synod/omnipaxos/v1/omnipaxos.js';
import { FrequentCodec } from '../../../src/engines/omnipaxos/frequent-wire.js';
import type { Message } from '../../../src/engines/omnipaxos/messages.js';
import { exchangeCodec } from '../../../src/engines/omnipaxos/wire.js';
import type { Ballot } from '../../../src/replicated-log/ballot.js';
import type { Batch } from '../../../src/replicated-log/batch.js';
import { incarnation, replicaId } from '../../../src/replicated-log/ids.js';
import { limits } from '../../../src/replicated-log/limits.js';
import { encodeBatch } from '../../../src/replicated-log/wire.js';
import { requestDecoder } from '../../../src/rpc/decoding.js';
import { headerOf } from '../../support/registries.js';
import { thrown } from '../../support/rejection.js';

type Kind = Message['kind'];
type OfKind<Which extends Kind> = Extract<Message, { readonly kind: Which }>;

const header = headerOf({ decidedThrough: 4 });
const count = fc.integer({ min: 0, max: limits.highestNumber });
const ballot: fc.Arbitrary<Ballot> = fc.record({
  round: fc.integer({ min: 1, max: limits.highestNumber }),
  replica: fc.integer({ min: 1, max: 2 ** 40 }).map(replicaId),
});
const ids = fc.array(fc.integer({ min: 1, max: 2 ** 40 }).map(replicaId), { maxLength: 4 });
const anyBallot = fc.option(ballot, { nil: undefined });
/** Numbers of batches and of read requests count from a high value after a restart. */
const batchNumber = fc.maxSafeNat();
const padding = fc.uint8Array({ minLength: 1, maxLength: 20 }).map((bytes) => Buffer.from(bytes));
const submittedBatch = (changes: Partial<Batch>): Uint8Array =>
  encodeBatch({ origin: header.from, incarnation: header.incarnation, number: 1, commands: [], ...changes });
const values = fc.array(
  fc.uint8Array({ maxLength: 20 }).map((bytes) => Buffer.from(bytes)),
  { maxLength: 4 },
);
const of = <Which extends Kind>(
  kind: Which,
  fields: { [Field in keyof Omit<OfKind<Which>, 'kind'>]: fc.Arbitrary<OfKind<Which>[Field]> },
): fc.Arbitrary<Message> =>
  fc.record({ kind: fc.constant(kind), ...fields }) as unknown as fc.Arbitrary<Message>;

const sometimesWith = (field: string, value: fc.Arbitrary<unknown>, plain: fc.Arbitrary<Message>) =>
  fc.oneof(
    plain,
    fc.tuple(plain, value).map(([message, drawn]): Message => ({ ...message, [field]: drawn })),
  );

const state = { ballot, sync: count, accepted: anyBallot, acceptedEnd: count, decidedEnd: count };
const page = { page: count, first: count, values, last: fc.boolean() };

const messages: Readonly<Record<Kind, fc.Arbitrary<Message>>> = {
  'heartbeat-request': of('heartbeat-request', {
    round: count,
    sent: fc.option(fc.record({ sync: count, counter: count }), { nil: undefined }),
  }),
  heartbeat: of('heartbeat', { round: count, ballot: anyBallot, candidate: fc.boolean(), led: fc.boolean() }),
  probe: sometimesWith('padding', padding, of('probe', { number: count })),
  'probe-reply': sometimesWith(
    'padding',
    padding,
    of('probe-reply', {
      number: count,
      hearsLeader: fc.boolean(),
      quality: fc.constantFrom('steady', 'unsteady', 'stalled', 'lossy'),
      report: fc.record({ slow: ids, prompt: ids, cause: fc.constantFrom('load', 'cpu', 'network') }),
    }),
  ),
  prepare: of('prepare', state),
  promise: of('promise', { ...state, ...page, floor: count, isIntact: fc.boolean() }),
  'accept-sync': of('accept-sync', { ...page, ballot, sync: count, decidedEnd: count }),
  'page-received': of('page-received', { ballot, sync: count, page: count }),
  'accept-decide': sometimesWith(
    'votedEnd',
    count,
    of('accept-decide', {
      ballot,
      sync: count,
      counter: count,
      first: count,
      values,
      decidedEnd: count,
    }),
  ),
  accepted: of('accepted', { ballot, acceptedEnd: count }),
  'not-accepted': of('not-accepted', { promised: ballot }),
  'prepare-request': of('prepare-request', { promised: anyBallot }),
  compacted: of('compacted', { ballot, floor: count }),
  confirm: sometimesWith('asksVote', fc.constant(true), of('confirm', { ballot, number: count })),
  confirmed: sometimesWith(
    'durableEnd',
    fc.oneof(fc.constant(0), count),
    of('confirmed', { ballot, number: count }),
  ),
  submit: batchNumber.map((number) => ({ kind: 'submit', number, value: submittedBatch({ number }) })),
  submitted: of('submitted', { ballot, number: batchNumber }),
  'read-index-request': of('read-index-request', { number: batchNumber, promised: anyBallot }),
  'read-index': of('read-index', { number: batchNumber, end: count }),
};

const countsFromBoot: ReadonlySet<string> = new Set([
  'submitted.number',
  'readIndexRequest.number',
  'readIndex.number',
]);

/** Ballots that may be absent. */
const optionalBallots: ReadonlySet<string> = new Set([
  'heartbeat.ballot',
  'prepare.accepted',
  'promise.accepted',
  'prepareRequest.promised',
  'readIndexRequest.promised',
]);

const wireOf = (message: Message): WireMessage =>
  exchangeCodec.write({ header, body: [message] }).messages[0]!;
const readingFails = (message: WireMessage): string =>
  thrown(
    () =>
      exchangeCodec.read({ header: exchangeCodec.write({ header, body: [] }).header, messages: [message] }),
    Error,
  ).message;

/** Returns the message with one field changed. */
const withField = ({ kind }: WireMessage, name: string, value: unknown): WireMessage =>
  ({ kind: { ...kind, value: { ...kind?.value, [name]: value } } }) as WireMessage;

/** Encoded samples of every message kind. */
const samples = (
  await Promise.all(Object.values(messages).map((message) => fc.sample(message, { seed: 7, numRuns: 30 })))
)
  .flat()
  .map(wireOf);
const fieldsOf = ({ kind }: WireMessage): [string, unknown][] => Object.entries(kind?.value ?? {});

describe('the OmniPaxos wire format', () => {
  for (const [kind, message] of Object.entries(messages)) {
    it(`survives a round trip of ${kind} in both directions`, async () => {
      await fc.assert(
        fc.property(message, (body) => {
          for (const direction of [ExchangeRequest, ExchangeResponse]) {
            const bytes = direction.encode(exchangeCodec.write({ header, body: [body] })).finish();
            expect(exchangeCodec.read(direction.decode(bytes))).to.deep.equal({ header, body: [body] });
          }
        }),
      );
    });
  }

  it('rejects implausible numbers and names the field', () => {
    const far = limits.highestNumber + 1;
    const refused = new Set<string>();
    for (const sample of samples) {
      for (const [name, value] of fieldsOf(sample)) {
        if (typeof value !== 'number' || countsFromBoot.has(`${sample.kind!.$case}.${name}`)) continue;
        const words = name.replaceAll(/[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`);
        const problem = readingFails(withField(sample, name, far));
        expect(problem).to.include(`${sample.kind!.$case}: ${words}`).and.include(String(far));
        refused.add(`${sample.kind!.$case}.${name}`);
      }
    }
    expect(refused).to.have.property('size', 31);
  });

  it('rejects invalid, implausible and missing ballots', () => {
    const refused = new Set<string>();
    for (const sample of samples) {
      for (const [name] of fieldsOf(sample)) {
        if (!['ballot', 'accepted', 'promised'].includes(name)) continue;
        const field = `${sample.kind!.$case}.${name}`;
        const given = (round: number, replica: number) =>
          withField(sample, name, { round, replicaId: replica });
        expect(readingFails(given(0, 1))).to.equal(`${sample.kind!.$case}: the message has no ballot`);
        expect(readingFails(given(1, 0))).to.include('replica id 0');
        expect(readingFails(given(limits.highestRound + 1, 1))).to.include('implausibly');
        refused.add(field);
        if (optionalBallots.has(field)) continue;
        expect(readingFails(withField(sample, name, undefined)), field).to.include('no ballot');
      }
    }
    expect(refused).to.have.property('size', 16);
  });

  it('preserves the order of several messages, and an empty frame', async () => {
    await fc.assert(
      fc.property(fc.array(fc.oneof(...Object.values(messages)), { maxLength: 6 }), (body) => {
        const bytes = ExchangeRequest.encode(exchangeCodec.write({ header, body })).finish();
        expect(exchangeCodec.read(ExchangeRequest.decode(bytes))).to.deep.equal({ header, body });
      }),
    );
  });

  it('rejects an invalid last message number', () => {
    const request = wireOf({ kind: 'heartbeat-request', round: 1, sent: { sync: 1, counter: 2 } });
    for (const name of ['sync', 'counter']) {
      const sent = { sync: 1, counter: 2, [name]: limits.highestNumber + 1 };
      expect(readingFails(withField(request, 'sent', sent))).to.include(`heartbeatRequest: ${name}`);
    }
  });

  it('rejects a message without a kind or with an unknown kind', () => {
    const { header: opening } = exchangeCodec.write({ header, body: [] });
    const good = wireOf({ kind: 'heartbeat', round: 1, ballot: undefined, candidate: true, led: true });
    const read = (bytes: Uint8Array) => exchangeCodec.read(ExchangeRequest.decode(bytes));
    const none = ExchangeRequest.encode({ header: opening, messages: [good, { kind: undefined }] }).finish();
    expect(thrown(() => read(none), Error).message).to.include('unknown message kind');
    // Field 2 of the frame: a message whose field 99 is an empty message.
    const unknown = Buffer.from([0x12, 3, 0x9a, 0x06, 0]);
    const bytes = Buffer.concat([
      ExchangeRequest.encode({ header: opening, messages: [good] }).finish(),
      unknown,
    ]);
    expect(ExchangeRequest.decode(bytes).messages).to.have.length(2);
    expect(thrown(() => read(bytes), Error).message).to.include('unknown message kind');
  });

  it('rejects a submitted batch that the leader must not append', () => {
    const refusal = (batch: Uint8Array) =>
      readingFails({ kind: { $case: 'submit', value: { batch: Buffer.from(batch) } } });
    expect(refusal(submittedBatch({ origin: replicaId(9) }))).to.include('from replica 9');
    expect(refusal(submittedBatch({ incarnation: incarnation('other') }))).to.include('incarnation other');
    const command = new Uint8Array(limits.batchBytes / 2 + 1);
    expect(refusal(submittedBatch({ commands: [command, command] }))).to.include('bytes of commands');
    expect(refusal(Buffer.from('no batch'))).to.include('submit: ');
  });

  it('rejects a frame without a header', () => {
    expect(thrown(() => exchangeCodec.read({ header: undefined, messages: [] }), Error).message).to.include(
      'no header',
    );
  });

  it('carries values that are views into larger buffers', () => {
    const whole = Buffer.from([9, 8, 7, 6, 5, 4]);
    const part = new Uint8Array(whole.buffer, whole.byteOffset + 2, 3);
    const body: Message = {
      kind: 'accept-decide',
      ballot: { round: 1, replica: replicaId(1) },
      sync: 1,
      counter: 1,
      first: 0,
      values: [part],
      decidedEnd: 0,
    };
    const bytes = ExchangeRequest.encode(exchangeCodec.write({ header, body: [body] })).finish();
    const [read] = exchangeCodec.read(ExchangeRequest.decode(bytes)).body;
    expect(read?.kind === 'accept-decide' && [...read.values[0]!]).to.deep.equal([7, 6, 5]);
  });
});

describe('FrequentCodec', () => {
  const rare = [
    'prepare',
    'promise',
    'accept-sync',
    'page-received',
    'not-accepted',
    'prepare-request',
    'compacted',
    'probe',
    'probe-reply',
  ];
  const frequent = Object.entries(messages).flatMap(([kind, each]) => (rare.includes(kind) ? [] : [each]));
  const slot = fc.option(count, { nil: undefined });
  const watermark = slot.map((through) => ({
    replica: replicaId(3),
    incarnation: incarnation('é'),
    through,
  }));
  const identity = fc.constantFrom(
    {},
    { protocolVersion: 2 },
    { clusterId: 'other' },
    { groupId: 1 },
    { configEpoch: 1 },
    { configEpoch: 2 },
    { to: replicaId(9) },
    { from: replicaId(300) },
    { incarnation: incarnation('other') },
    { bootCounter: 200 },
  );
  const progress = fc.record({
    done: fc.array(watermark, { maxLength: 2 }),
    decidedThrough: slot,
    durableLsn: count,
  });
  const envelope = fc
    .tuple(identity, progress, fc.array(fc.oneof(...frequent), { maxLength: 3 }))
    // After a boot counter of 0, which has no bytes, the codec would leave any other one to generated code.
    .map(([first, last, body]) => ({ header: { ...header, bootCounter: 1, ...first, ...last }, body }))
    // A submitted batch must be from the sender.
    .filter(
      ({ header: sent, body }) =>
        (sent.from === header.from && sent.incarnation === header.incarnation) ||
        body.every(({ kind }) => kind !== 'submit'),
    );
  const generated = (message: ExchangeRequest) => Buffer.from(ExchangeRequest.encode(message).finish());
  const decode = requestDecoder({ requestDeserialize: (bytes) => ExchangeRequest.decode(bytes) });

  it('writes and reads the bytes of generated code while the headers of a stream change', async () => {
    const codec = new FrequentCodec();
    const property = fc.property(envelope, (sent) => {
      const bytes = generated(exchangeCodec.write(sent));
      expect(codec.encode(sent)).to.deep.equal(bytes);
      expect(codec.decode(bytes)).to.deep.equal(sent);
    });
    await fc.assert(property, { numRuns: 1000 });
  });

  it('writes and reads the bytes of generated code where a nested length gains a byte', async () => {
    const power = fc.constantFrom(7, 7, 14, 14, 21);
    const property = fc.property(ballot, power, fc.nat(50), (ballot, power, fewerBytes) => {
      const values = [Buffer.alloc(2 ** power - fewerBytes, 'value')];
      const body: Message[] = [
        { kind: 'accept-decide', ballot, sync: 0, counter: 1, first: 2, values, decidedEnd: 2 },
        { kind: 'confirm', ballot, number: 1 },
      ];
      const [codec, bytes] = [new FrequentCodec(), generated(exchangeCodec.write({ header, body }))];
      // Chai would compare megabytes byte by byte.
      expect(codec.encode({ header, body })?.equals(bytes)).to.equal(true);
      const read = codec.decode(bytes);
      expect(read && generated(exchangeCodec.write(read)).equals(bytes)).to.equal(true);
    });
    await fc.assert(property);
  });

  it('reads damaged bytes as generated code does, or not at all', async () => {
    const codec = new FrequentCodec();
    let readCount = 0;
    const property = fc.property(envelope, fc.nat(), fc.nat(255), (sent, position, byte) => {
      const bytes = codec.encode(sent)!;
      codec.decode(bytes);
      bytes[position % bytes.length] = byte;
      const read = codec.decode(bytes);
      if (read === undefined) return;
      readCount += 1;
      expect(read).to.deep.equal(exchangeCodec.read(decode(bytes)));
    });
    await fc.assert(property, { numRuns: 2000 });
    expect(readCount).to.be.above(100);
  });

  it('leaves rare messages and implausible numbers to generated code', () => {
    const codec = new FrequentCodec();
    const sent = { header, body: [{ kind: 'prepare-request', promised: undefined } as const] };
    expect([codec.encode(sent), codec.decode(generated(exchangeCodec.write(sent)))]).to.deep.equal([
      undefined,
      undefined,
    ]);
    for (const sample of samples) {
      for (const [name, value] of fieldsOf(sample)) {
        if (typeof value !== 'number' || countsFromBoot.has(`${sample.kind!.$case}.${name}`)) continue;
        const messages = [withField(sample, name, limits.highestNumber + 1)];
        expect(codec.decode(generated({ ...exchangeCodec.write(sent), messages })), name).to.equal(undefined);
      }
    }
  });
});
