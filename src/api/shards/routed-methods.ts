import { KVService as keyValues } from '../../../gen/etcdserverpb/rpc.js';
import { requestIdKey } from '../../rpc/metadata.js';
import { tagsOf, Writer } from '../../runtime/protobuf.js';
import { rootGroup } from '../../state/shards/map.js';
import type { Method, MethodContext } from '../method.js';
import { notAcrossGroups, NotHere } from './placement.js';
import type { Router } from './router.js';

type Unary = Extract<Method, { readonly kind: 'unary' }>;
type ResponseStream = Extract<Method, { readonly kind: 'response-stream' }>;

const serviceOf = ({ path }: Method): string => path.slice(1, path.lastIndexOf('/'));

const routedServices = ['etcdserverpb.KV', 'etcdserverpb.Auth', 'synod.shard.v1.ShardService'];
const rootServices = ['etcdserverpb.Lease', 'v3lockpb.Lock', 'v3electionpb.Election'];

/** Whether the bytes of a request can be passed on to another group. */
export const isRouted = (method: Method): boolean => routedServices.includes(serviceOf(method));

function passedOn(method: Unary, router: Router): Unary {
  const { path, toError = (error: unknown): unknown => error } = method;
  const follow = (failure: unknown, request: Buffer, context: MethodContext): ReturnType<Unary['handle']> => {
    if (!(failure instanceof NotHere)) throw failure;
    const call = { path, request, requestId: context.metadata.get(requestIdKey) };
    const there = (group: number): ReturnType<Unary['handle']> =>
      router.links.call(group, call).then((response) => () => response);
    return router
      .follow(failure, { here: () => method.handle(request, context), there }, context.signal)
      .catch((error: unknown) => {
        throw toError(error);
      });
  };
  return {
    ...method,
    handle: (request, context) =>
      method.handle(request, context).catch((error: unknown) => follow(error, request, context)),
  };
}

const streamTags = tagsOf('etcdserverpb.RangeStreamResponse', { rangeResponse: 1 });
const asStreamResponse = Writer.encoder((writer, response: Uint8Array) =>
  writer.bytes(streamTags.rangeResponse, response),
);

/** The keys of another group arrive in one message. */
const rangeStreamOver = (method: ResponseStream, range: Unary): Method => ({
  ...method,
  async *handle(request, context) {
    try {
      yield* method.handle(request, context);
    } catch (error) {
      if (!(error instanceof NotHere)) throw error;
      const response = (await range.handle(request, context))();
      yield asStreamResponse(response instanceof Uint8Array ? response : Buffer.concat([...response.parts]));
    }
  },
});

function onlyAtRoot(method: Method, { local }: Router): Method {
  const checked =
    <First, Second, Result>(handle: (first: First, second: Second) => Result) =>
    (first: First, second: Second): Result => {
      if (local.number !== rootGroup)
        throw notAcrossGroups('leases, locks and elections need a replica of group 1; see synod group list');
      return handle(first, second);
    };
  switch (method.kind) {
    case 'unary':
      return { ...method, handle: checked(method.handle) };
    case 'response-stream':
      return { ...method, handle: checked(method.handle) };
    case 'duplex':
      return { ...method, open: checked(method.open) };
  }
}

/** Each method runs here first, which checks the request and the rights of its client. */
export function routedMethods(methods: readonly Method[], router: Router): Method[] {
  const range = methods.find(({ path }) => path === keyValues.range.path);
  return methods.map((method) => {
    if (rootServices.includes(serviceOf(method))) return onlyAtRoot(method, router);
    if (method.kind === 'unary' && isRouted(method)) return passedOn(method, router);
    const isRangeStream = method.kind === 'response-stream' && method.path === keyValues.rangeStream.path;
    return isRangeStream && range?.kind === 'unary'
      ? rangeStreamOver(method, passedOn(range, router))
      : method;
  });
}
