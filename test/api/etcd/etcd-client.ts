import {
  Client,
  credentials,
  Metadata,
  status,
  type ClientDuplexStream,
  type MethodDefinition,
  type ServiceError,
} from '@grpc/grpc-js';
import {
  AuthService,
  ClusterService,
  Compare_CompareResult as CompareResult,
  Compare_CompareTarget as CompareTarget,
  KVService,
  LeaseService,
  MaintenanceService,
  WatchService,
  RangeRequest_SortOrder as SortOrder,
  RangeRequest_SortTarget as SortTarget,
  type Compare,
  type DeleteRangeRequest,
  type LeaseKeepAliveRequest,
  type LeaseKeepAliveResponse,
  type PutRequest,
  type RangeRequest,
  type RequestOp,
  type TxnRequest,
  type WatchRequest,
  type WatchResponse,
} from '../../../gen/etcdserverpb/rpc.js';
import { hangLimitMs } from '../../support/run-settings.js';

/** A client of one replica that accepts messages of any size, as clients of etcd do. */
export class EtcdClient {
  readonly range;
  readonly put;
  readonly deleteRange;
  readonly txn;
  readonly compact;
  readonly leaseGrant;
  readonly leaseRevoke;
  readonly leaseTimeToLive;
  readonly leaseLeases;
  readonly status;
  readonly alarm;
  readonly defragment;
  readonly hash;
  readonly hashKv;
  readonly moveLeader;
  readonly downgrade;
  readonly memberList;
  readonly memberAdd;
  readonly memberRemove;
  readonly memberUpdate;
  readonly memberPromote;
  readonly authStatus;
  readonly authenticate;
  readonly userList;
  readonly #channel: Client;

  /** @param sent metadata of each call */
  constructor(
    address: string,
    private readonly sent: Readonly<Record<string, string>> = {},
    private readonly limitMs = hangLimitMs,
  ) {
    const options = { 'grpc.max_receive_message_length': -1, 'grpc.max_send_message_length': -1 };
    this.#channel = new Client(address, credentials.createInsecure(), options);
    this.range = this.unary(KVService.range);
    this.put = this.unary(KVService.put);
    this.deleteRange = this.unary(KVService.deleteRange);
    this.txn = this.unary(KVService.txn);
    this.compact = this.unary(KVService.compact);
    this.leaseGrant = this.unary(LeaseService.leaseGrant);
    this.leaseRevoke = this.unary(LeaseService.leaseRevoke);
    this.leaseTimeToLive = this.unary(LeaseService.leaseTimeToLive);
    this.leaseLeases = this.unary(LeaseService.leaseLeases);
    this.status = this.unary(MaintenanceService.status);
    this.alarm = this.unary(MaintenanceService.alarm);
    this.defragment = this.unary(MaintenanceService.defragment);
    this.hash = this.unary(MaintenanceService.hash);
    this.hashKv = this.unary(MaintenanceService.hashKv);
    this.moveLeader = this.unary(MaintenanceService.moveLeader);
    this.downgrade = this.unary(MaintenanceService.downgrade);
    this.memberList = this.unary(ClusterService.memberList);
    this.memberAdd = this.unary(ClusterService.memberAdd);
    this.memberRemove = this.unary(ClusterService.memberRemove);
    this.memberUpdate = this.unary(ClusterService.memberUpdate);
    this.memberPromote = this.unary(ClusterService.memberPromote);
    this.authStatus = this.unary(AuthService.authStatus);
    this.authenticate = this.unary(AuthService.authenticate);
    this.userList = this.unary(AuthService.userList);
  }

  /** Calls a method that streams its replies. */
  async *stream<Request, Reply>(
    { path, requestSerialize, responseDeserialize }: MethodDefinition<Request, Reply>,
    request: Request,
  ): AsyncGenerator<Reply> {
    const call = this.#channel.makeServerStreamRequest(
      path,
      requestSerialize,
      responseDeserialize,
      request,
      this.#metadata(),
      { deadline: Date.now() + this.limitMs },
    );
    for await (const reply of call as AsyncIterable<Reply>) yield reply;
  }

  /** Opens a stream of watches, which ends with an error while there is no leader. */
  watch(): ClientDuplexStream<WatchRequest, WatchResponse> {
    const { path, requestSerialize, responseDeserialize } = WatchService.watch;
    const metadata = this.#metadata();
    metadata.set('hasleader', 'true');
    return this.#channel.makeBidiStreamRequest(path, requestSerialize, responseDeserialize, metadata);
  }

  /** Sends the requests on one stream, ends it, and returns all responses. */
  async leaseKeepAlive(requests: readonly LeaseKeepAliveRequest[]): Promise<LeaseKeepAliveResponse[]> {
    const { path, requestSerialize, responseDeserialize } = LeaseService.leaseKeepAlive;
    const call = this.#channel.makeBidiStreamRequest(
      path,
      requestSerialize,
      responseDeserialize,
      this.#metadata(),
      {
        deadline: Date.now() + this.limitMs,
      },
    );
    for (const request of requests) call.write(request);
    call.end();
    const responses: LeaseKeepAliveResponse[] = [];
    for await (const response of call as AsyncIterable<LeaseKeepAliveResponse>) responses.push(response);
    return responses;
  }

  close(): void {
    this.#channel.close();
  }

  #metadata(): Metadata {
    const metadata = new Metadata();
    for (const [key, value] of Object.entries(this.sent)) metadata.set(key, value);
    return metadata;
  }

  unary<Request, Reply>({
    path,
    requestSerialize,
    responseDeserialize,
  }: MethodDefinition<Request, Reply>): (request: Request) => Promise<Reply> {
    return (request) =>
      new Promise((resolve, reject) => {
        this.#channel.makeUnaryRequest(
          path,
          requestSerialize,
          responseDeserialize,
          request,
          this.#metadata(),
          { deadline: Date.now() + this.limitMs },
          (error: ServiceError | null, reply?: Reply) => {
            if (error === null && reply !== undefined) resolve(reply);
            else reject(error ?? new Error('there is no reply'));
          },
        );
      });
  }
}

/** Code and text of the error of a call, which clients of etcd compare. */
export const describeError = (error: unknown): string => {
  const { code, details } = error as ServiceError;
  return `${status[code]} ${details}`;
};

export const failure = (call: Promise<unknown>): Promise<string> =>
  call.then(() => 'no error', describeError);

const bytes = (text: string): Buffer => Buffer.from(text, 'latin1');

/** A request for one key, or with `end`, for a range. */
export const range = (key: string, end = '', changes: Partial<RangeRequest> = {}): RangeRequest => ({
  key: bytes(key),
  rangeEnd: bytes(end),
  limit: 0n,
  revision: 0n,
  sortOrder: SortOrder.NONE,
  sortTarget: SortTarget.KEY,
  serializable: false,
  keysOnly: false,
  countOnly: false,
  minModRevision: 0n,
  maxModRevision: 0n,
  minCreateRevision: 0n,
  maxCreateRevision: 0n,
  ...changes,
});

export const put = (key: string, value: string, changes: Partial<PutRequest> = {}): PutRequest => ({
  key: bytes(key),
  value: bytes(value),
  lease: 0n,
  prevKv: false,
  ignoreValue: false,
  ignoreLease: false,
  ...changes,
});

export const remove = (key: string, end = '', prevKv = false): DeleteRangeRequest => ({
  key: bytes(key),
  rangeEnd: bytes(end),
  prevKv,
});

type Operation = NonNullable<RequestOp['request']>;

export const reads = (...request: Parameters<typeof range>): Operation => ({
  $case: 'requestRange',
  value: range(...request),
});
export const puts = (...request: Parameters<typeof put>): Operation => ({
  $case: 'requestPut',
  value: put(...request),
});
export const removes = (...request: Parameters<typeof remove>): Operation => ({
  $case: 'requestDeleteRange',
  value: remove(...request),
});
export const nested = (...request: Parameters<typeof txn>): Operation => ({
  $case: 'requestTxn',
  value: txn(...request),
});

export const txn = (
  compare: readonly Compare[],
  success: readonly Operation[],
  failure: readonly Operation[] = [],
): TxnRequest => ({
  compare: [...compare],
  success: success.map((request) => ({ request })),
  failure: failure.map((request) => ({ request })),
});

const relations = {
  '=': CompareResult.EQUAL,
  '>': CompareResult.GREATER,
  '<': CompareResult.LESS,
  '!=': CompareResult.NOT_EQUAL,
} as const;
const targets = {
  version: CompareTarget.VERSION,
  createRevision: CompareTarget.CREATE,
  modRevision: CompareTarget.MOD,
  lease: CompareTarget.LEASE,
} as const;

/** Compares a number of the keys in a range. */
export const compareNumber = (
  key: string,
  target: keyof typeof targets,
  relation: keyof typeof relations,
  value: number,
  end = '',
): Compare => ({
  ...{ key: bytes(key), rangeEnd: bytes(end), result: relations[relation], target: targets[target] },
  targetUnion: { $case: target, value: BigInt(value) },
});

export const compareValue = (key: string, relation: keyof typeof relations, value: string): Compare => ({
  ...{ key: bytes(key), rangeEnd: bytes(''), result: relations[relation], target: CompareTarget.VALUE },
  targetUnion: { $case: 'value', value: bytes(value) },
});
