import { GroupCall_Hold as Hold } from '../../../gen/synod/group/v1/group.js';
import { KVServiceService as service, PutRequest } from '../../../gen/synod/kv/v1/kv.js';
import { directKey } from '../../rpc/metadata.js';
import { bufferOf, toBinaryString } from '../../runtime/bytes.js';
import { keyOf } from '../../state/codec/encoded-write.js';
import type { WriteRequest } from '../../state/codec/wire.js';
import { clientId, type GetOperation, type Result, type SessionRequest } from '../../state/operation.js';
import { ownerOf } from '../../state/shards/holdings.js';
import { rootGroup } from '../../state/shards/map.js';
import type { Call } from '../call/call.js';
import { requestIdOfSession } from '../call/session-request-id.js';
import { textTask, type TaskRunner, type TextRequest } from '../call/task.js';
import type { Stub } from '../table.js';
import { NotHere, SessionElsewhere } from '../call/placement.js';
import { holdOfRead, relayResult } from './relay.js';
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
    private readonly tasks: TaskRunner,
    private readonly call: Call,
  ) {}

  /** @throws CallError */
  follow(failure: unknown, request: TextRequest): Promise<Result> {
    const { isPassedOn, metadata, sessionGroup, requestId } = this.call;
    if (failure instanceof SessionElsewhere && request.kind !== 'get')
      return request.kind === 'write'
        ? this.#writeAt(failure, request, requestId)
        : this.#changeSession(request, failure);
    const findsOwner = (metadata.get(directKey) ?? sessionGroup) !== undefined;
    if (!(failure instanceof NotHere) || isPassedOn || findsOwner) throw failure;
    if (request.kind === 'write') return this.#write(failure, request);
    return request.kind === 'get' ? this.#get(failure, request) : this.#changeSession(request);
  }

  #get(failure: NotHere, operation: GetOperation): Promise<Result> {
    const { router, tasks, call } = this;
    const share = router.memory.forRelay(call.connection, call.signal);
    const request = service.get.requestSerialize(operation);
    const there = async (group: number): Promise<Result> => {
      const response = await router.links.begin(group, {
        path: service.get.path,
        request,
        hold: holdOfRead(share),
        ...router.clients.of(call),
      });
      if (!Buffer.isBuffer(response)) return relayResult('get', response, share);
      return { kind: 'get', ...service.get.responseDeserialize(response) };
    };
    return router.followWithin(share, failure, { here: () => tasks.run(textTask(operation), call), there });
  }

  async #changeSession(request: SessionRequest, elsewhere?: SessionElsewhere): Promise<Result> {
    const { router, call } = this;
    const send = <Request, Response>(stub: Stub<Request, Response>, sent: Request): Promise<Response> =>
      elsewhere
        ? router.relayShort(elsewhere.group, stub, sent, call)
        : router.call(rootGroup, stub, sent, { user: call.user });
    if (request.kind === 'open-session')
      return { kind: 'session-opened', clientId: clientId((await send(service.openSession, {})).clientId) };
    await send(service.closeSession, request);
    return { kind: 'session-closed' };
  }

  /** A write leaves the group of its session only after that has recorded the refusal. Its sequence then becomes a request id (S12). */
  async #write(failure: NotHere, request: WriteRequest): Promise<Result> {
    const { router, tasks, call } = this;
    const { write, session } = request;
    const { sharding, number } = router.local;
    const { hasAuth } = router.links;
    const home = call.clusterId === undefined ? rootGroup : number;
    if (session !== undefined && home !== number) {
      try {
        return await this.#writeAt(home, request, call.requestId);
      } catch (error) {
        if (!(error instanceof NotHere)) throw error;
      }
    }
    const requestId = call.requestId ?? (session && requestIdOfSession(home, session));
    const attempts = {
      here: (): Promise<Result> =>
        tasks.run(textTask({ ...request, session: undefined }), { ...call, requestId }),
      there: (group: number): Promise<Result> =>
        this.#writeAt(group, { ...request, session: undefined }, requestId),
    };
    const first =
      session && sharding ? new NotHere(ownerOf(sharding, toBinaryString(keyOf(write)))) : failure;
    return router.follow(first, attempts, call.signal, hasAuth);
  }

  async #writeAt(
    to: number | SessionElsewhere,
    { write: { kind, fields }, session }: WriteRequest,
    requestId: string | undefined,
  ): Promise<Result> {
    const request = session
      ? Buffer.concat([fields, PutRequest.encode({ key: '', value: '', session }).finish()])
      : bufferOf(fields);
    const { router, call } = this;
    const outgoing = { path: writePaths[kind], request, requestId, hold: Hold.WRITE };
    const response = await (typeof to === 'number'
      ? router.links.begin(to, { ...outgoing, ...router.clients.of(call) })
      : router.relay(to.group, outgoing, call));
    if (kind !== 'put-hash') return { kind };
    if (Buffer.isBuffer(response)) return { kind, ...service.putHash.responseDeserialize(response) };
    const share = router.memory.forRelay(call.connection, call.signal);
    return relayResult(kind, response, share).catch((error: unknown) => {
      share.end();
      throw error;
    });
  }
}
