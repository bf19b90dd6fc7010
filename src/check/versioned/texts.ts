import type { Change, Entry, Transaction, TransactionResult } from '../../client/store/requests.js';
import { binary } from './requests.js';
import type { ReferenceEntry, ReferenceEvent, ReferenceOutcome } from './reference-store.js';

/** Texts by which observations are compared with the `ReferenceStore`, and which explain a difference. */

const versionText = (key: string, value: string, create: number, mod: number, version: number): string =>
  `${key}=${value} (created at ${create}, changed at ${mod}, version ${version})`;

export const entryText = ({ key, bytes, createRevision, revision, version }: Entry): string =>
  versionText(binary(key), binary(bytes), createRevision, revision, version);

export const referenceText = ([key, { value, create, mod, version }]: ReferenceEntry): string =>
  versionText(key, value, create, mod, version);

export const listText = (entries: readonly string[]): string =>
  entries.length === 0 ? 'nothing' : entries.join(', ');

/** A change without the version before it. */
export const changeText = (change: Change): string =>
  change.kind === 'put' ? entryText(change.entry) : `${binary(change.key)} (deleted at ${change.revision})`;

export const eventText = ({ revision, key, after }: ReferenceEvent): string =>
  after === undefined ? `${key} (deleted at ${revision})` : referenceText([key, after]);

export const previousText = ({ previous }: Change): string | undefined => previous && entryText(previous);

export const beforeText = ({ key, before }: ReferenceEvent): string | undefined =>
  before && referenceText([key, before]);

export const resultText = ({ succeeded, results }: TransactionResult): string =>
  answerText(
    succeeded,
    results.map((result) => (typeof result === 'object' ? listText(result.map(entryText)) : result)),
  );

export function outcomeText(transaction: Transaction, { succeeded, replies }: ReferenceOutcome): string {
  const isSuccess = succeeded[0] === true;
  const steps = (isSuccess ? transaction.then : transaction.else) ?? [];
  const results = steps.map((step, index) => {
    const reply = replies[index] ?? [];
    if ('put' in step) return undefined;
    return 'get' in step ? listText(reply.map(referenceText)) : reply.length;
  });
  return answerText(isSuccess, results);
}

const answerText = (isSuccess: boolean, results: readonly (string | number | undefined)[]): string => {
  const texts = results.map((result) =>
    result === undefined ? 'put' : typeof result === 'number' ? `${result} deleted` : `read ${result}`,
  );
  return `${isSuccess ? 'then' : 'else'}: ${listText(texts)}`;
};
