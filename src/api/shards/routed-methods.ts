import { KVService as keyValues } from '../../../gen/etcdserverpb/rpc.js';
import { requestIdKey } from '../../rpc/metadata.js';
import { tagsOf, Writer } from '../../runtime/protobuf.js';
import type { Method, MethodContext } from '../method.js';
import { NotHere } from './placement.js';
import type { Router } from './router.js';

type Unary = Extract<Method, { readonly kind: 'unary' }>;
type ResponseStream = Extract<Method, { readonly kind: 'response-stream' }>;

const serviceOf = ({ path }: Method): string => path.slice(1, path.lastIndexOf('/'));

const routedServices = [
  'etcdserverpb.KV',
  'etcdserverpb.Lease',
  'etcdserverpb.Auth',
  'synod.shard.v1.ShardService',
];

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

/** Each method runs here first, which checks the request and the rights of its client. */
export function routedMethods(methods: readonly Method[], router: Router): Method[] {
  const range = methods.find(({ path }) => path === keyValues.range.path);
  return methods.map((method) => {
    if (method.kind === 'unary' && isRouted(method)) return passedOn(method, router);
    const isRangeStream = method.kind === 'response-stream' && method.path === keyValues.rangeStream.path;
    return isRangeStream && range?.kind === 'unary'
      ? rangeStreamOver(method, passedOn(range, router))
      : method;
  });
}
