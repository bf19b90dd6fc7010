import { WatchCreateRequest, type WatchResponse } from '../../../gen/etcdserverpb/rpc.js';
import { Groups } from '../../support/groups.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { EtcdClient } from '../etcd/etcd-client.js';

export const etcdAt =
  (groups: Groups) => (group: number, metadata?: Record<string, string>, limitMs?: number) =>
    groups.owned(new EtcdClient(groups.endpoints(group)[0]!, metadata, limitMs));

/** `t/a/` is in group 2. */
export const withGroups = (
  body: (groups: Groups, at: ReturnType<typeof etcdAt>) => Promise<void>,
  options = {},
) =>
  Groups.with({ groups: 3, optionsOf: () => options }, async (groups) => {
    await groups.allow('t/');
    await groups.join(2, 3);
    await groups.move('t/a/', 2);
    await body(groups, etcdAt(groups));
  });

export const eventually = (what: string, holds: () => boolean | Promise<boolean>) =>
  until(what, hangLimitMs, async () => (await holds()) || undefined);

/** One stream of watches, which is never opened again. */
export function watchStream(groups: Groups, client: EtcdClient) {
  const responses: WatchResponse[] = [];
  let failure: Error | undefined;
  const call = client
    .watch()
    .on('data', (response: WatchResponse) => responses.push(response))
    .on('error', (error: Error) => (failure = error));
  groups.owned({ close: () => call.cancel() });
  const waitFor = async <Item>(count: number, select: (response: WatchResponse) => Item | Item[]) => {
    await eventually(`${count} responses or events arrive`, () => {
      if (failure !== undefined) throw failure;
      return responses.flatMap(select).length >= count || responses.some(({ canceled }) => canceled);
    });
    return responses.flatMap(select);
  };
  let created = 0;
  return {
    call,
    responses,
    async create(key: string, end: string, options: Partial<WatchCreateRequest> = {}) {
      const value = {
        ...WatchCreateRequest.decode(Buffer.alloc(0)),
        key: Buffer.from(key),
        rangeEnd: Buffer.from(end),
        prevKv: true,
        ...options,
      };
      call.write({ requestUnion: { $case: 'createRequest', value } });
      await waitFor((created += 1), (response) => (response.created ? response : []));
    },
    events: (count: number) => waitFor(count, ({ events }) => events),
    /** Unlike a wait for a count, this ends although an earlier event is missing. */
    async eventsThrough(revision: bigint) {
      await waitFor(1, ({ events }) => events.filter(({ kv }) => kv?.modRevision === revision));
      return responses.flatMap(({ events }) => events);
    },
    progress(count: number) {
      call.write({ requestUnion: { $case: 'progressRequest', value: {} } });
      return waitFor(count, (response) => (response.created || response.events.length > 0 ? [] : response));
    },
  };
}
