// Turns the flags of `--auto-join` into the options of a seat.

import { defaultEngine } from '../../bootstrap/defaults.js';
import { OptionsError } from '../../bootstrap/members.js';
import type { NewestBackup } from '../../replica/membership/restoring-seat.js';
import { leastSeats } from '../../replica/membership/seats.js';
import type { Logger } from '../../runtime/logger.js';
import type { ReplicaConfig } from '../../server/config.js';
import { KubernetesApi } from '../../server/kubernetes.js';
import { newestBackupOf, type RestoreRequest } from '../../server/seats/offer.js';
import { fixedRoster, statefulSetRoster } from '../../server/seats/roster.js';
import type { FirstRestore, SeatOptions } from '../../server/seats/start.js';
import type { Terminal } from '../terminal.js';
import type { RestoreMoment, ServeFlags } from './flags.js';

/** @throws OptionsError */
export function seatOf(
  flags: ServeFlags,
  config: ReplicaConfig,
  logger: Logger,
  terminal: Terminal,
): SeatOptions {
  const { cluster, dataDirectory, listeners } = config;
  if (cluster.kind !== 'founder' || dataDirectory === undefined)
    throw new OptionsError('--auto-join requires --id, --peers and a data directory');
  const { members, me, engine } = cluster;
  if (members.length < leastSeats)
    throw new OptionsError(`--auto-join requires at least ${leastSeats} members in --peers`);
  if (listeners.shared !== undefined)
    throw new OptionsError(
      'with --auto-join, clients cannot share the peer address; set another address with --listen',
    );
  const own = members.find(({ id }) => id === me);
  const founder = members.find(({ id }) => id === (flags.restoreOn ?? id));
  if (own === undefined || founder === undefined)
    throw new OptionsError(`--restore-on is ${flags.restoreOn}; it must be an id of --peers`);
  const { statefulSet, offsiteReport } = flags;
  const comparesArchives = flags.restoreAt !== undefined && flags.restoreOn === undefined;
  const addresses = members.map(({ address }) => address);
  return {
    own,
    others: addresses.filter((address) => address !== own.address),
    founder: comparesArchives ? undefined : founder.address,
    offsiteReport,
    engine,
    dataDirectory,
    followsRoster: statefulSet !== undefined,
    readRoster:
      statefulSet === undefined
        ? fixedRoster(addresses)
        : statefulSetRoster(new KubernetesApi(flags.serviceAccountDir), statefulSet, addresses),
    restore: restoreOf(
      flags,
      { dataDirectory, engine: engine ?? defaultEngine, backupDirectory: config.backups?.directory },
      logger,
      terminal,
    ),
  };
}

interface Place {
  readonly dataDirectory: string;
  readonly backupDirectory: string | undefined;
  readonly engine: string;
}

function targetOf({ flags }: RestoreMoment): RestoreRequest['target'] {
  if ('atRevision' in flags) return { revision: flags.atRevision };
  return flags.at === 'latest' ? flags.at : { timeMs: flags.at };
}

function restoreOf(
  flags: ServeFlags,
  { dataDirectory, backupDirectory, engine }: Place,
  logger: Logger,
  terminal: Terminal,
): FirstRestore | undefined {
  const { restoreFrom: path, restoreAt, restoreHistory: history = '' } = flags;
  if (path === undefined) return undefined;
  const target = restoreAt && targetOf(restoreAt);
  const request = { path, moment: restoreAt?.text ?? '', history, backupDirectory, target };
  return {
    request,
    run: async (member, ofOthers) => {
      const newestBackups = async (): Promise<NewestBackup[]> =>
        ofOthers.concat((await newestBackupOf(request)) ?? []);
      // Imported on demand: few starts restore anything.
      const { restoreFirst } = await import('./first-restore.js');
      await restoreFirst({ path, dataDirectory, engine, member, newestBackups }, flags, logger, terminal);
    },
  };
}
