/** A client with one fault of each kind that the driver must see. */
import { clerkVerbs, serveLines, type Verb, type Verbs } from './clerk-program.js';
import type { Language } from './program.js';

export const faultyLanguage: Language = {
  name: 'bad',
  commandLine: [process.execPath, import.meta.filename],
};

/** Makes the write whose response was lost a second time, as a new call that the store cannot recognize. */
function repeating(verb: Verb): Verb {
  let hasRepeated = false;
  return async (words, ...rest) => {
    const result = await verb(words, ...rest);
    if (hasRepeated || !words.join().includes('withheld') || result[0] === false) return result;
    hasRepeated = true;
    return verb(words, ...rest);
  };
}

const withFaults = (verbs: Verbs): Verbs => ({
  ...verbs,
  txn: repeating(verbs.txn),
  delete: repeating(verbs.delete),
  put: repeating(async (words, ...rest) =>
    words[0]?.endsWith('/2') === true ? [] : verbs.put(words, ...rest),
  ),
  watch: (words, id, printEvent) =>
    verbs.watch(words, id, (event) => {
      if (!event.includes('/receipts/2 ')) printEvent(event);
    }),
  campaign: () => Promise.resolve([]),
});

if (import.meta.main) serveLines(withFaults(clerkVerbs()));
