/** The requests of program.ts as calls of a clerk. */
import { createInterface } from 'node:readline';
import { Clerk, ClerkError, type Change, type Lock, type Step } from '../../../../src/client/index.js';
import { errorMessage } from '../../../../src/runtime/errors.js';

type Words = readonly (string | number | boolean)[];
export type Verb = (words: string[], id: string, printEvent: (event: string) => void) => Promise<Words>;
export type Verbs = Record<'put' | 'delete' | 'list' | 'txn' | 'watch' | 'campaign' | 'resign', Verb>;

export const eventOf = (change: Change): string =>
  change.kind === 'put'
    ? `put ${change.entry.key} ${change.entry.value} ${change.entry.revision}`
    : `delete ${change.key} ${change.revision}`;

export function clerkVerbs(): Verbs {
  const [endpoints = '', ca = '', user = '', password = ''] = process.argv.slice(2);
  const clerk = new Clerk({
    endpoints: endpoints.split(','),
    tls: { ca },
    user,
    password,
    timeoutMs: 120_000,
  });
  const campaigns = new Map<string, Lock>();
  return {
    async put([key = '', value = '']) {
      await clerk.put(key, value);
      return [];
    },
    delete: async ([key = '']) => [await clerk.delete(key)],
    async list([prefix = '']) {
      const { revision, results } = await clerk.transaction({ then: [{ get: { prefix } }] });
      const entries = results.flatMap((result) => (typeof result === 'object' ? result : []));
      return [revision, ...entries.flatMap((entry) => [entry.key, entry.value, entry.revision])];
    },
    async txn([key = '', revision, ...pairs]) {
      const then: Step[] = [];
      for (let at = 0; at < pairs.length; at += 2)
        then.push({ put: pairs[at] ?? '', value: pairs[at + 1] ?? '' });
      const { succeeded } = await clerk.transaction({ if: [{ key, revision: Number(revision) }], then });
      return [succeeded];
    },
    async watch([prefix = '', revision], _id, printEvent) {
      for await (const change of await clerk.watch({ prefix }, { fromRevision: Number(revision) }))
        printEvent(eventOf(change));
      throw new Error('the watch has ended');
    },
    async campaign([name = '', value = '', ttl], id) {
      campaigns.set(id, await clerk.elect(name, value, { ttlSeconds: Number(ttl) }));
      return [];
    },
    async resign([id = '']) {
      await campaigns.get(id)?.release();
      campaigns.delete(id);
      return [];
    },
  };
}

export function serveLines(verbs: Readonly<Record<string, Verb>>): void {
  const lines = createInterface(process.stdin);
  lines.on('close', () => process.exit(0));
  lines.on('line', (line) => {
    const [id = '', verb = '', ...words] = line.split(' ');
    const print = (...printed: Words) => console.log([id, ...printed].join(' '));
    verbs[verb]?.(words, id, (event) => print('event', event)).then(
      (result) => print('ok', ...result),
      (error: unknown) => {
        const isUnknown = error instanceof ClerkError && error.outcome === 'unknown';
        print(isUnknown ? 'unknown' : 'failed', errorMessage(error).replaceAll('\n', ' '));
      },
    );
  });
}

if (import.meta.main) serveLines(clerkVerbs());
