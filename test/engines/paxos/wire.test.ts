import { expect } from 'chai';
import * as fc from 'fast-check';
import {
  AcceptRequest,
  AcceptResponse,
  DecideRequest,
  DecideResponse,
  LearnRequest,
  LearnResponse,
  PrepareRequest,
  PrepareResponse,
  ReachRequest,
  ReachResponse,
  SubmitRequest,
  SubmitResponse,
  type MessageFns,
} from '../../../gen/synod/paxos/v1/paxos.js';
import type { Vote } from '../../../src/engines/paxos/messages.js';
import {
  acceptCodec,
  acceptReplyCodec,
  decideCodec,
  decideReplyCodec,
  learnCodec,
  learnReplyCodec,
  prepareCodec,
  prepareReplyCodec,
  reachCodec,
  reachReplyCodec,
  submitCodec,
  submitReplyCodec,
} from '../../../src/engines/paxos/wire.js';
import type { Ballot } from '../../../src/replicated-log/ballot.js';
import { replicaId } from '../../../src/replicated-log/ids.js';
import { limits } from '../../../src/replicated-log/limits.js';
import type { Codec } from '../../../src/rpc/peer-method.js';
import { ballotOf, valueOf } from '../../support/paxos-values.js';
import { headerOf } from '../../support/registries.js';
import { thrown } from '../../support/rejection.js';

const header = headerOf({ decidedThrough: 4 });
const slot = fc.integer({ min: 0, max: limits.highestNumber });
const value = fc.uint8Array({ maxLength: 20 }).map((bytes) => Buffer.from(bytes));
const ballot: fc.Arbitrary<Ballot> = fc.record({
  round: fc.integer({ min: 1, max: limits.highestNumber }),
  replica: fc.integer({ min: 1, max: 2 ** 40 }).map(replicaId),
});
const vote: fc.Arbitrary<Vote> = fc.record({ ballot, value });
const compacted = fc.record({ kind: fc.constant('compacted' as const), floor: slot });
const refusal = fc.oneof(
  fc.record({ kind: fc.constant('reject' as const), highestPromised: ballot }),
  fc.record({ kind: fc.constant('decided' as const), value }),
  compacted,
  fc.record({
    kind: fc.constant('refused' as const),
    reason: fc.constantFrom('no-space' as const, 'not-voting' as const),
  }),
);
const option = <Value>(arbitrary: fc.Arbitrary<Value>) => fc.option(arbitrary, { nil: undefined });
const prepareReply = fc.oneof(
  fc.record({ kind: fc.constant('promise' as const), vote: option(vote) }),
  refusal,
);
const accept = fc.record(
  {
    slot,
    ballot,
    value,
    prepare: fc.record({ slot, ballot }),
    chosen: fc.array(fc.record({ slot, ballot }), { minLength: 1, maxLength: 3 }),
  },
  { requiredKeys: ['slot', 'ballot', 'value'] },
);

describe('the Paxos wire format', () => {
  const survivesRoundTrip = <Body, Message>(
    name: string,
    codec: Codec<Body, Message>,
    message: MessageFns<Message>,
    bodies: fc.Arbitrary<Body>,
  ) =>
    it(`survives a round trip of ${name}`, async () => {
      await fc.assert(
        fc.property(bodies, (body) => {
          const bytes = message.encode(codec.write({ header, body })).finish();
          expect(codec.read(message.decode(bytes))).to.deep.equal({ header, body });
        }),
      );
    });

  survivesRoundTrip('Prepare', prepareCodec, PrepareRequest, fc.record({ slot, ballot }));
  survivesRoundTrip('Accept', acceptCodec, AcceptRequest, accept);
  survivesRoundTrip('Decide', decideCodec, DecideRequest, fc.record({ slot, value }));
  survivesRoundTrip('Learn', learnCodec, LearnRequest, fc.record({ firstSlot: slot, lastSlot: slot }));
  survivesRoundTrip('the reply to  Prepare', prepareReplyCodec, PrepareResponse, prepareReply);
  survivesRoundTrip(
    'the reply to  Accept',
    acceptReplyCodec,
    AcceptResponse,
    fc
      .tuple(fc.oneof(fc.record({ kind: fc.constant('accept-ok' as const) }), refusal), option(prepareReply))
      .map(([reply, prepared]) => ({ ...reply, ...(prepared && { prepared }) })),
  );
  survivesRoundTrip(
    'the reply to  Decide',
    decideReplyCodec,
    DecideResponse,
    fc.oneof(fc.record({ kind: fc.constant('decide-ok' as const) }), compacted),
  );
  survivesRoundTrip(
    'the reply to  Learn',
    learnReplyCodec,
    LearnResponse,
    fc.record({
      decided: fc.array(fc.record({ slot, value }), { maxLength: 3 }),
      compacted: option(compacted),
    }),
  );

  survivesRoundTrip('Reach', reachCodec, ReachRequest, fc.constant(undefined));
  survivesRoundTrip(
    'the reply to  Reach',
    reachReplyCodec,
    ReachResponse,
    fc.record({ highestAccepted: option(slot) }),
  );
  survivesRoundTrip('Submit', submitCodec, SubmitRequest, fc.record({ value }));
  survivesRoundTrip(
    'the reply to Submit',
    submitReplyCodec,
    SubmitResponse,
    fc.record({ slot: option(slot) }),
  );

  it('rejects a refusal with an unknown reason', () => {
    const refused = prepareReplyCodec.write({ header, body: { kind: 'refused', reason: 'no-space' } });
    const garbled = { ...refused, result: { $case: 'refused' as const, value: { reason: 'TIRED' } } };
    expect(thrown(() => prepareReplyCodec.read(garbled), Error).message).to.include('TIRED');
    thrown(() => acceptReplyCodec.read({ ...garbled, prepared: undefined, skipped: [], yielded: [] }), Error);
  });

  it('rejects a reply without a result', () => {
    const empty = {
      header: prepareReplyCodec.write({ header, body: { kind: 'compacted', floor: 0 } }).header,
    };
    thrown(() => prepareReplyCodec.read({ ...empty, result: undefined }), Error);
    thrown(
      () =>
        acceptReplyCodec.read({ ...empty, result: undefined, prepared: undefined, skipped: [], yielded: [] }),
      Error,
    );
    thrown(() => decideReplyCodec.read({ ...empty, result: undefined }), Error);
  });

  it('rejects implausible slots', () => {
    const far = limits.highestNumber + 1;
    const requests = [
      () => prepareCodec.read(prepareCodec.write({ header, body: { slot: far, ballot: ballotOf(1, 3) } })),
      () => decideCodec.read(decideCodec.write({ header, body: { slot: far, value: valueOf('value') } })),
      () => learnCodec.read(learnCodec.write({ header, body: { firstSlot: 0, lastSlot: far } })),
      () => reachReplyCodec.read(reachReplyCodec.write({ header, body: { highestAccepted: far } })),
      () =>
        decideReplyCodec.read(decideReplyCodec.write({ header, body: { kind: 'compacted', floor: far } })),
    ];
    for (const read of requests) expect(thrown(read, Error).message).to.include('implausibly');
  });

  it('rejects implausible rounds in requests and replies', () => {
    const far = ballotOf(limits.highestRound + 1, 3);
    const prepare = prepareCodec.write({ header, body: { slot: 0, ballot: far } });
    const reject = prepareReplyCodec.write({ header, body: { kind: 'reject', highestPromised: far } });
    const promise = { kind: 'promise', vote: { ballot: far, value: valueOf('value') } } as const;
    const promised = prepareReplyCodec.write({ header, body: promise });
    expect(thrown(() => prepareCodec.read(prepare), Error).message).to.include('implausibly');
    expect(thrown(() => prepareReplyCodec.read(reject), Error).message).to.include('implausibly');
    expect(thrown(() => prepareReplyCodec.read(promised), Error).message).to.include('implausibly');
  });
});
