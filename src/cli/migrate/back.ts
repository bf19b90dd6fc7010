import { Return, type ReturnStanding } from '../../migration/back.js';
import type { Login } from '../../migration/login.js';
import { passwordFrom } from '../credentials.js';
import { wrongUsage, type ExitCode } from '../errors.js';
import { printFields } from '../snapshot/commands.js';
import type { Terminal } from '../terminal.js';
import { matchesHash, urlsOf, withClusters, type EtcdFlags, type SynodFlags } from './clusters.js';
import { failureOf, printRehearsal } from './output.js';

interface BackFlags extends SynodFlags {
  readonly to?: string;
  readonly toCa?: string;
  readonly toCert?: string;
  readonly toKey?: string;
  readonly toUser?: string;
  readonly toPasswordFile?: string;
  readonly snapshot?: string;
  readonly abort?: boolean;
  readonly acceptLoss?: boolean;
  readonly dryRun?: boolean;
  readonly json?: boolean;
}

const standings: Readonly<Record<ReturnStanding, string>> = {
  open: 'Synod is not frozen',
  frozen: 'Synod stays frozen; run the command again, or with --abort',
  undecided: "Synod may be frozen or handed over. Do not disarm etcd's alarm; run the command again",
  'handed-over':
    'Synod is handed over for good; if etcd still rejects writes, run the command again without --abort',
};

const etcdFlagsOf = (flags: BackFlags): EtcdFlags => ({
  side: 'to',
  urls: flags.to,
  ca: flags.toCa,
  cert: flags.toCert,
  key: flags.toKey,
  user: flags.toUser,
  passwordFile: flags.toPasswordFile,
});

function loginOf(flags: EtcdFlags, signal: AbortSignal): Login {
  const { user, passwordFile } = flags;
  const password =
    user === undefined ? '' : passwordFrom(passwordFile, '--to-password-file', 'SYNOD_TO_PASSWORD');
  const cert = urlsOf(flags).every(({ hasTls }) => hasTls) ? flags.cert : undefined;
  return { store: 'etcd', user, cert, hasPassword: (hash) => matchesHash(password, hash, signal) };
}

/** @throws CommandFailure */
export function migrateBackCommand(flags: BackFlags, terminal: Terminal): Promise<ExitCode> {
  const { snapshot, abort, dryRun } = flags;
  if ((snapshot ?? abort ?? dryRun) === undefined) throw wrongUsage('name the file to save with --snapshot');
  const etcdFlags = etcdFlagsOf(flags);
  return withClusters(flags, etcdFlags, terminal, async (clusters) => {
    const back = new Return({
      ...clusters,
      acceptsLoss: flags.acceptLoss === true,
      hasSynodCert: clusters.credentials.tls?.cert !== undefined,
      login: loginOf(etcdFlags, clusters.etcd.signal),
    });
    try {
      if (dryRun) return printRehearsal(await back.rehearse(snapshot), flags, terminal);
      if (abort === true || snapshot === undefined) {
        const { revision, loss } = await back.abort();
        terminal.note(
          loss === undefined
            ? 'Synod is open. Never start an etcd that was restored from the snapshot; if its alarm was disarmed, only its directory has its writes'
            : `warning: Synod is open, although ${loss}. Only the directories of that etcd have those writes`,
        );
        return printFields({ revision }, flags, terminal);
      }
      const returned = await back.run(snapshot);
      terminal.note('etcd accepts writes: direct the clients to it, and stop Synod');
      return printFields({ ...returned }, flags, terminal);
    } catch (error) {
      throw failureOf(error, back.standing ? standings[back.standing] : 'nothing was changed', terminal);
    }
  });
}
