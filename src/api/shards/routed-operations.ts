import { KVServiceService as service, PutRequest } from '../../../gen/synod/kv/v1/kv.js';
import { directKey, requestedCluster } from '../../rpc/metadata.js';
import { bufferOf, toBinaryString } from '../../runtime/bytes.js';
import { encodeWrite, keyOf } from '../../state/codec/encoded-write.js';
import type { KeyValueRequest, WriteRequest } from '../../state/codec/wire.js';
import { clientId, type GetOperation, type Result, type SessionRequest } from '../../state/operation.js';
import { ownerOf } from '../../state/shards/holdings.js';
import { rootGroup } from '../../state/shards/map.js';
import type { Caller } from '../caller.js';
import type { MethodContext } from '../method.js';
import { NotHere } from './placement.js';
import type { Router } from './router.js';

const writePaths = {
  put: service.put.path,
  append: service.append.path,
  'put-hash': service.putHash.path,
} as const;

/** Continues the requests of `KVService` that this group has not executed, for one call or stream. */
export class RoutedOperations {
  constructor(
    private readonly router: Router,
    private readonly caller: Caller,
    private readonly context: MethodContext,
  ) {}

  /** @throws CallError */
  follow(failure: unknown, request: KeyValueRequest): Promise<Result> {
    const { isPassedOn, metadata } = this.context;
    if (!(failure instanceof NotHere) || isPassedOn || metadata.get(directKey) !== undefined) throw failure;
    if (request.kind === 'write') return this.#write(failure, request);
    if (request.kind !== 'operation') return this.#changeSession(request);
    const { operation, session } = request;
    return operation.kind === 'get'
      ? this.#get(failure, operation)
      : this.#write(failure, { kind: 'write', write: encodeWrite(operation), session });
  }

  #get(failure: NotHere, operation: GetOperation): Promise<Result> {
    const there = async (group: number): Promise<Result> => ({
      kind: 'get',
      ...(await this.router.call(group, service.get, operation)),
    });
    return this.router.follow(
      failure,
      { here: () => this.caller.get(operation), there },
      this.context.signal,
    );
  }

  async #changeSession(request: SessionRequest): Promise<Result> {
    if (request.kind === 'open-session')
      return {
        kind: 'session-opened',
        clientId: clientId((await this.router.call(rootGroup, service.openSession, {})).clientId),
      };
    await this.router.call(rootGroup, service.closeSession, request);
    return { kind: 'session-closed' };
  }

  /** A write leaves the group of its session only after that has recorded the refusal. Its sequence then becomes a request id (S12). */
  async #write(failure: NotHere, request: WriteRequest): Promise<Result> {
    const { router, caller, context } = this;
    const { write, session } = request;
    const { sharding, number } = router.local;
    const { hasAuth } = router.links;
    const home = requestedCluster(context.metadata) === undefined ? rootGroup : number;
    if (session !== undefined && home !== number) {
      try {
        return await this.#writeAt(home, request, caller.requestId);
      } catch (error) {
        if (!(error instanceof NotHere)) throw error;
      }
    }
    const requestId =
      caller.requestId ?? (session && `session ${home} ${session.clientId} ${session.sequence}`);
    const attempts = {
      here: (): Promise<Result> => caller.write(write, undefined, requestId),
      there: (group: number): Promise<Result> =>
        this.#writeAt(group, { ...request, session: undefined }, requestId),
    };
    const first =
      session && sharding ? new NotHere(ownerOf(sharding, toBinaryString(keyOf(write)))) : failure;
    return router.follow(first, attempts, context.signal, hasAuth);
  }

  async #writeAt(
    group: number,
    { write: { kind, fields }, session }: WriteRequest,
    requestId: string | undefined,
  ): Promise<Result> {
    const request = session
      ? Buffer.concat([fields, PutRequest.encode({ key: '', value: '', session }).finish()])
      : bufferOf(fields);
    const response = await this.router.links.call(group, { path: writePaths[kind], request, requestId });
    return kind === 'put-hash' ? { kind, ...service.putHash.responseDeserialize(response) } : { kind };
  }
}
