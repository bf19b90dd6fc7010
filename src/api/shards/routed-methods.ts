import { requestIdKey } from '../../rpc/metadata.js';
import type { Method, MethodContext } from '../method.js';
import { NotHere } from './placement.js';
import type { Router } from './router.js';

type Unary = Extract<Method, { readonly kind: 'unary' }>;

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

/** Each method runs here first, which checks the request and the rights of its client. */
export function routedMethods(methods: readonly Method[], router: Router): Method[] {
  return methods.map((method) =>
    method.kind === 'unary' && isRouted(method) ? passedOn(method, router) : method,
  );
}
