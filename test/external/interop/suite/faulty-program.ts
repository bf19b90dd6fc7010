/** A client with one fault of each kind that the driver must see. */
import { clerkVerbs, serveLines, type Verb } from './clerk-verbs.js';

const verbs = clerkVerbs();
const repeated = new Set<string>();

/** Retries a write whose response was lost as a new call, which the store cannot recognize. */
const retrying =
  (verb: 'put' | 'delete' | 'txn'): Verb =>
  async (words, ...rest) => {
    const result = await verbs[verb](words, ...rest);
    const isFirst = !repeated.has(verb) && words.join().includes('withheld');
    if (!isFirst || result[0] === false) return result;
    repeated.add(verb);
    return verbs[verb](words, ...rest);
  };

serveLines({
  ...verbs,
  txn: retrying('txn'),
  delete: retrying('delete'),
  put: async (words, ...rest) => (words[0]?.endsWith('/2') === true ? [] : retrying('put')(words, ...rest)),
  watch: (words, id, printEvent) =>
    verbs.watch(words, id, (event) => {
      if (!event.includes('/receipts/3 ')) printEvent(event);
    }),
  campaign: () => Promise.resolve([]),
});
