/** A response of a watch can exceed the limit of a message: one revision can delete any number of keys, and etcd sends up to 1,000. */
import { WatchService, type WatchRequest, type WatchResponse } from '../../gen/etcdserverpb/rpc.js';
import type { Event } from '../../gen/mvccpb/kv.js';
import type { OpenWatch, StoreTransport } from './store-service.js';

/** Requests fragments, and returns responses that end with a whole revision. */
export const watchInFragments =
  (transport: StoreTransport): OpenWatch =>
  (request, signal) =>
    inWholeRevisions(transport.stream(WatchService.watch, inFragments(request), { signal }));

/** Returns the response with the revision of its last event in the header. */
export function atLastEvent(response: WatchResponse): WatchResponse {
  const revision = response.events.at(-1)?.kv?.modRevision ?? 0n;
  return { ...response, header: response.header && { ...response.header, revision } };
}

function inFragments(request: WatchRequest): WatchRequest {
  const { requestUnion } = request;
  if (requestUnion?.$case !== 'createRequest') return request;
  return { requestUnion: { ...requestUnion, value: { ...requestUnion.value, fragment: true } } };
}

async function* inWholeRevisions(responses: AsyncIterable<WatchResponse>): AsyncGenerator<WatchResponse> {
  const held: Event[] = [];
  for await (const response of responses) {
    for (const event of response.events) held.push(event);
    if (!response.fragment) {
      yield { ...response, events: held.splice(0) };
      continue;
    }
    const last = held.at(-1)?.kv?.modRevision;
    const wholeCount = held.findIndex(({ kv }) => kv?.modRevision === last);
    if (wholeCount > 0) yield atLastEvent({ ...response, events: held.splice(0, wholeCount) });
  }
}
