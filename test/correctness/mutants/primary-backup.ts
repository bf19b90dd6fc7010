import type { Mutant } from './mutant.js';

const engine = 'primary-backup';

/** Mutants of the primary/backup engine. */
export const primaryBackupMutants: readonly Mutant[] = [
  {
    name: 'pb-backup-answers-reads',
    rule: 'primary-backup: a backup does not read its own state',
    engine,
    edits: [
      {
        file: 'replica/primary-backup-server.js',
        find: "membership.role.kind === 'primary' ? 'barrier' : 'log'",
        replace: "'barrier'",
      },
      {
        file: 'engines/primary-backup/primary-backup-log.js',
        find: `readBarrier(signal) {
        const refusal = this.#refusal();`,
        replace: `readBarrier(signal) {
        if (this.#options.membership.role.kind === 'backup')
            return Promise.resolve();
        const refusal = this.#refusal();`,
      },
    ],
  },
  {
    name: 'pb-copy-under-a-new-session',
    rule: 'R8: a command that is passed on again after its session has ended may have executed before',
    engine,
    // Fewer than one simulation in 200 meets this moment.
    detectedBy: 'engines/primary-backup/command-router',
    edits: [
      {
        file: 'state/codec/result-wire.js',
        find: "export const coversEarlierCopies = (result) => result.kind !== 'refused' || coversAllCopies[result.refusal];",
        replace: 'export const coversEarlierCopies = () => true;',
      },
    ],
  },
  {
    name: 'pb-reads-not-forwarded',
    rule: 'primary-backup: the primary forwards reads too, because it may have been replaced without noticing',
    engine,
    edits: [
      {
        file: 'engines/primary-backup/primary-backup-log.js',
        find: `const passed = this.#readers.add(signal);
        this.#pumpSoon();
        return passed;`,
        replace: 'return Promise.resolve();',
      },
    ],
  },
  {
    name: 'pb-sessions-not-transferred',
    rule: 'primary-backup: a new backup receives the complete state, including sessions',
    engine,
    edits: [
      {
        file: 'engines/primary-backup/state-transfer.js',
        find: 'builder.install();\n',
        replace: 'builder.install();\n            state.dropSessions();\n',
      },
    ],
  },
  {
    name: 'pb-answers-alone',
    rule: 'primary-backup: an unreachable backup never entitles the primary to answer alone',
    engine,
    edits: [
      {
        file: 'engines/primary-backup/primary-backup-log.js',
        find: "if (answer === 'acknowledged') {",
        replace: "if (answer === 'acknowledged' || answer === 'failed') {",
      },
    ],
  },
  {
    name: 'pb-promoted-without-state',
    rule: 'primary-backup: a backup counts only once it has the complete state',
    engine,
    edits: [
      {
        file: 'engines/primary-backup/view-state-machine.js',
        find: 'return this.#view.backup !== undefined && this.#backup.isConfirmed && !this.#backup.hasRestarted;',
        replace: 'return this.#view.backup !== undefined && !this.#backup.hasRestarted;',
      },
      {
        file: 'engines/primary-backup/role.js',
        find: 'const hasState = stateOfView === view.viewNumber - 1 && !isAcknowledged;',
        replace: 'const hasState = !isAcknowledged;',
      },
    ],
  },
  {
    name: 'pb-stale-primary-followed',
    rule: 'primary-backup: a server in a later view rejects forwards of an earlier primary',
    engine,
    edits: [
      {
        file: 'engines/primary-backup/role.js',
        find: `senderView.viewNumber < viewNumber) {
            return { kind: 'stale', viewNumber };`,
        replace: `senderView.viewNumber < viewNumber) {
            return { kind: 'accept' };`,
      },
    ],
  },
  {
    name: 'pb-unsettled-overtaken',
    rule: 'primary-backup: no later operation overtakes an unsettled forward',
    engine,
    edits: [
      {
        file: 'engines/primary-backup/primary-backup-log.js',
        find: 'await clock.sleep(retryMs, signal);',
        replace: `this.#inFlight = undefined;
        for (const proposal of batch.proposals)
            proposal.settle({ failure: { kind: 'outcome-unknown', stage: 'proposed' } });
        this.#readers.requeue(batch.readers);
        await clock.sleep(retryMs, signal);`,
      },
    ],
  },
  {
    name: 'pb-view-changed-unacknowledged',
    rule: 'primary-backup: a view ends only after its primary has acknowledged it',
    engine,
    edits: [
      {
        file: 'engines/primary-backup/view-state-machine.js',
        find: 'if (primary === undefined || !this.isAcknowledged)\n            return;',
        replace: 'if (primary === undefined)\n            return;',
      },
    ],
  },
];
