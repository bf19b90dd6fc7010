import type { RestoreOffer } from '../../../src/replica/membership/restoring-seat.js';
import { replicaId } from '../../../src/replicated-log/ids.js';
import type { Member } from '../../../src/replicated-log/peer-registry.js';
import { defaultSessionParameters } from '../../../src/state/limits.js';
import { KeyValueStateMachine } from '../../../src/state/machine.js';

/** Each write appends a word to this key. */
export const key = 'words';
export const wordsOf = (text: string): string[] => text.split(' ').filter(Boolean);

export const changeDistanceSlots = 20;

/** The last state that a seat has archived of one cluster. `synod sim --archive` simulates the files of an archive. */
export class Backup {
  #end: { readonly revision: number; readonly words: string[] } | undefined;

  constructor(private readonly chunks: readonly Uint8Array[]) {}

  get end() {
    if (this.#end !== undefined) return this.#end;
    const { versions, store } = this.load([{ id: replicaId(1), address: 'reader' }]);
    return (this.#end = {
      revision: versions.revision,
      words: wordsOf(new Map(store.texts()).get(key) ?? ''),
    });
  }

  load(members: readonly Member[]): KeyValueStateMachine {
    const sessionParameters = defaultSessionParameters;
    const state = new KeyValueStateMachine({ members, sessionParameters, changeDistanceSlots });
    const builder = state.builder();
    for (const chunk of this.chunks) builder.take(chunk);
    builder.finish();
    builder.install();
    return state;
  }
}

/** By the id of the cluster, which also names the history. */
export type Archive = Map<string, Backup>;

/** @param history the flag `--restore-history` */
export const historiesIn = (archive: Archive, history: string) =>
  [...archive].filter(([name]) => history === '' || name === history);

/** @param archive undefined while it is being read */
export const offerOf = (archive: Archive | undefined, history: string): RestoreOffer => ({
  moment: 'latest',
  history,
  isReading: archive === undefined,
  problem: '',
  missingPath: '',
  newestBackup: undefined,
  candidates: historiesIn(archive ?? new Map(), history).map(([name, { end }]) => ({
    names: [name],
    directory: 'backups',
    isSource: true,
    hasMoment: true,
    revision: end.revision,
    settingsVersion: 0,
    doubt: '',
    untilMs: 0,
  })),
});
