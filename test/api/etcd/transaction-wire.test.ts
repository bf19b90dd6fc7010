import * as fc from 'fast-check';
import { expect } from 'chai';
import {
  KVService,
  PutRequest,
  TxnRequest,
  TxnResponse,
  type ResponseOp,
} from '../../../gen/etcdserverpb/rpc.js';
import { checkDuplicates } from '../../../src/api/etcd/duplicate-keys.js';
import { encodeLongTransaction } from '../../../src/api/etcd/long-responses.js';
import { keyValueOf, select } from '../../../src/api/etcd/range.js';
import { checkOperations } from '../../../src/api/etcd/transaction-check.js';
import { encodeReplyOfPuts, encodeTransactionReply } from '../../../src/api/etcd/transaction-encoding.js';
import { readPutTransaction, readTransactionRequest } from '../../../src/api/etcd/transaction-request.js';
import { isSerializable, revealedKeys, transactionOf } from '../../../src/api/etcd/transaction-wire.js';
import { CallError } from '../../../src/rpc/call-error.js';
import { requestDecoder } from '../../../src/rpc/decoding.js';
import { TimeSlices } from '../../../src/runtime/time-slices.js';
import { emptyStore } from '../../../src/state/mvcc/store.js';
import { replyOf, type TransactionReply } from '../../../src/state/mvcc/transaction.js';
import { transact } from '../../state/mvcc/at-once.js';
import { FakeClock } from '../../support/fake-clock.js';
import { transactionRequests } from './transaction-requests.js';

const decode = requestDecoder(KVService.txn);
const encode = (request: TxnRequest) => Buffer.from(TxnRequest.encode(request).finish());
/** Short requests are more often without options. */
const requests = fc.oneof(
  transactionRequests,
  transactionRequests.map(({ compare, success }) => ({
    compare: compare.slice(1),
    success: success.slice(0, 1),
    failure: success.slice(2),
  })),
);
const header = (revision: number) => ({
  clusterId: 0n,
  memberId: 0n,
  revision: BigInt(revision),
  raftTerm: 0n,
});

/** The reply as a message for the generated encoder. */
function messageOf(request: TxnRequest, revision: number, reply: TransactionReply): TxnResponse {
  const requests = reply.succeeded ? request.success : request.failure;
  const responses = reply.operations.map(({ versions, revision: seen, reply: nested }, index): ResponseOp => {
    const operation = requests[index]!.request!;
    const before = versions.map((version) => keyValueOf(version));
    switch (operation.$case) {
      case 'requestRange': {
        const { more, count, keysOnly, versions: selected } = select(operation.value, versions);
        const kvs = selected.map((version) => keyValueOf(version, keysOnly));
        const value = { header: header(seen), kvs, more, count: BigInt(count) };
        return { response: { $case: 'responseRange', value } };
      }
      case 'requestPut': {
        const value = { header: header(seen), prevKv: operation.value.prevKv ? before[0] : undefined };
        return { response: { $case: 'responsePut', value } };
      }
      case 'requestDeleteRange': {
        const prevKvs = operation.value.prevKv ? before : [];
        const value = { header: header(seen), deleted: BigInt(before.length), prevKvs };
        return { response: { $case: 'responseDeleteRange', value } };
      }
      case 'requestTxn':
        return { response: { $case: 'responseTxn', value: messageOf(operation.value, 0, nested!) } };
    }
  });
  return { header: header(revision), succeeded: reply.succeeded, responses };
}

/** Whether the service runs the transaction. */
function isValid(request: TxnRequest): boolean {
  try {
    checkOperations(request, 128);
    checkDuplicates(transactionOf(request));
    return true;
  } catch (error) {
    if (error instanceof CallError) return false;
    throw error;
  }
}

describe('transactions of the etcd API', () => {
  it('are read as the generated decoder reads them, also if damaged', async () => {
    let [whole, damaged] = [0, 0];
    const change = fc.option(fc.record({ at: fc.nat(80), byte: fc.nat(255) }), { nil: undefined });
    const cut = fc.oneof({ weight: 5, arbitrary: fc.constant(0) }, { weight: 1, arbitrary: fc.nat(9) });
    await fc.assert(
      fc.property(requests, change, cut, (request, changed, missing) => {
        const encoded = encode(request);
        const message = encoded.subarray(0, Math.max(0, encoded.length - missing));
        if (changed !== undefined && message.length > 0) message[changed.at % message.length] = changed.byte;
        const read = readTransactionRequest(message);
        if (read === undefined) return;
        if (changed === undefined) whole += 1;
        else damaged += 1;
        const decoded = decode(message);
        checkOperations(decoded, 128);
        expect(read).to.deep.equal(transactionOf(decoded));
        expect([revealedKeys(decoded), isSerializable(decoded)]).to.deep.equal([[], false]);
      }),
      { numRuns: 60_000 },
    );
    expect(whole).to.be.above(500);
    expect(damaged).to.be.above(1000);
  });

  it('are answered with the bytes of the generated encoder', async () => {
    const seen = new Set<string>();
    const slices = new TimeSlices(new FakeClock());
    await fc.assert(
      fc.property(fc.array(requests.filter(isValid), { maxLength: 8 }), async (series) => {
        const store = emptyStore({ historyBytes: 1e9, chunkBytes: 1000 });
        for (const id of ['1', '300']) store.leases.renew(id, 60);
        for (const request of series) {
          const transaction = transactionOf(request);
          const outcome = transact(store, transaction);
          if (typeof outcome === 'string') continue;
          const reply = replyOf(store, transaction, outcome)!;
          const message = messageOf(request, outcome.revision, reply);
          for (const { response } of message.responses) seen.add(response!.$case);
          const encodedHeader = TxnResponse.encode({ ...message, succeeded: false, responses: [] }).finish();
          const hasOptions = readTransactionRequest(encode(request)) === undefined;
          const bytes = encodeTransactionReply(
            hasOptions ? request : undefined,
            encodedHeader.subarray(2),
            reply,
          );
          expect(Buffer.from(bytes)).to.deep.equal(Buffer.from(TxnResponse.encode(message).finish()));
          const long = await encodeLongTransaction(
            hasOptions ? request : undefined,
            encodedHeader.subarray(2),
            reply,
            slices,
          );
          // Its fields have another order.
          const reordered = TxnResponse.encode(TxnResponse.decode(Buffer.concat([...long.parts]))).finish();
          expect([long.length, Buffer.compare(reordered, bytes)]).to.deep.equal([bytes.length, 0]);
          const ofPuts = hasOptions
            ? undefined
            : encodeReplyOfPuts(transaction, encodedHeader.subarray(2), outcome);
          if (ofPuts === undefined) continue;
          expect(ofPuts).to.deep.equal(bytes);
          if (outcome.changes > 0) seen.add('only puts');
        }
      }),
      { numRuns: 1000 },
    );
    expect(seen).to.have.lengthOf(5);
  });
});

describe('readPutTransaction', () => {
  const put = {
    key: Buffer.from([255]),
    value: Buffer.from([0, 200]),
    lease: 7n,
    prevKv: false,
    ignoreValue: false,
    ignoreLease: false,
  };
  const read = (changes: Partial<PutRequest>) =>
    readPutTransaction(Buffer.from(PutRequest.encode({ ...put, ...changes }).finish()));

  it('reads a binary key and value with a lease', () => {
    for (const lease of [7n, 2n ** 53n + 1n, 2n ** 63n - 1n, -1n, -(2n ** 63n)]) {
      const success = [
        { kind: 'put', key: '\xff', value: put.value, lease: String(lease), keepsLease: false },
      ];
      expect(read({ lease })).to.deep.equal({ compares: [], success, failure: [] });
    }
  });

  it('leaves options and an empty key to generated code', () => {
    const others = [{ prevKv: true }, { ignoreValue: true }, { ignoreLease: true }, { key: Buffer.alloc(0) }];
    for (const changes of others) expect(read(changes)).to.equal(undefined);
  });
});
