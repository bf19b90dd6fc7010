import type { ApplyResponse } from '../../gen/synod/admin/v1/admin.js';
import { fromBinaryString } from '../runtime/bytes.js';
import type { Auth } from '../state/auth/auth.js';
import { hasChangedOver, isFencing } from '../state/import/changeover.js';
import type { ImportedChange } from '../state/mvcc/import.js';
import { checkTwoClusters } from './addresses.js';
import { Copy, importStateOf, isRestricted, type Clusters, type MigrationOptions } from './copy.js';
import { MigrationError, OtherMove } from './endpoints.js';
import { clusterIdOf, leaseIdsOf, leasesOfKeys } from './reads.js';
import { currentAuth } from './source.js';

export interface Migrated {
  readonly revision: number;
  /** The number that was compared. */
  readonly keys: number;
  readonly leases: number;
  readonly users: number;
  readonly changeoverMs: number;
}

/** etcd must have no write for this long before Synod opens. */
const quietMs = 1000;

/** Describes a return to etcd; undefined if there is none. */
function wayBack({ freeze }: ApplyResponse): string | undefined {
  if (freeze === undefined) return undefined;
  return freeze.successorClusterId === undefined
    ? '`synod migrate-back` has frozen Synod; finish or abort that command'
    : '`synod migrate-back` has handed over to etcd; for another move, start a new cluster';
}

/** @throws OtherMove */
export function checkNotFrozen(state: ApplyResponse): void {
  const problem = wayBack(state);
  if (problem !== undefined) throw new OtherMove(problem);
}

function otherMove(state: ApplyResponse): string | undefined {
  if (isFencing(state))
    return 'an unfinished migration has fenced etcd; run the command with --fence or --abort';
  const opened = 'a migration with a fence has already moved the data, and Synod serves';
  return wayBack(state) ?? (hasChangedOver(state) ? opened : undefined);
}

/** Describes why a new import cannot begin; undefined if it can. */
export function targetObstacle(state: ApplyResponse): string | undefined {
  const isUsed = 'Synod is not empty: it has been written to, or has leases or users. Start a new cluster';
  return otherMove(state) ?? (state.canBegin ? undefined : isUsed);
}

/** Describes why a copy that an earlier run has left must not be replaced; undefined if there is no such copy. */
export function otherSource({ source }: ApplyResponse, clusterId: string): string | undefined {
  if (source === undefined || source.clusterId === clusterId) return undefined;
  return `Synod has a copy of another cluster, whose id is ${source.clusterId}. Correct --from, or start a new Synod cluster`;
}

export const needsFence = 'replicas of Synod relay their clients to etcd; run the command with --fence';

/** Whether each revision only deletes keys of a lease that has ended. Synod must not have these revisions yet. */
async function areExpiries({ etcd, synod }: Clusters, changes: readonly ImportedChange[]): Promise<boolean> {
  if (changes.some(({ version }) => version > 0)) return false;
  const firstKeys = changes
    .filter(({ modRevision }, index) => modRevision !== changes[index - 1]?.modRevision)
    .map(({ key }) => fromBinaryString(key));
  const leases = await leasesOfKeys(synod, firstKeys);
  const alive = await leaseIdsOf(etcd);
  return [...leases].every((id) => id !== '0' && !alive.has(id));
}

/** Moves etcd's data by reads alone. It takes a quiet second for a sign that the operator has cut off all clients. */
export class Migration {
  /** From then on, a failure leaves it unknown whether Synod is open. */
  isOpening = false;

  constructor(private readonly options: MigrationOptions) {}

  /** @throws MigrationError */
  async run(): Promise<Migrated> {
    const state = await importStateOf(this.options.synod);
    const other = otherMove(state);
    if (other !== undefined) throw new OtherMove(other);
    const obstacle = targetObstacle(state);
    if (obstacle !== undefined) throw new MigrationError(obstacle);
    if (state.relays.length > 0) throw new MigrationError(needsFence);
    await checkTwoClusters(this.options);
    const copy = await Copy.take(this.options, state, {
      sourceClusterId: await clusterIdOf(this.options.etcd),
      isMove: true,
      isRestricted: await isRestricted(this.options),
      hasMismatch: false,
    });
    const known = await copy.importSnapshot();
    await copy.followUntilChangeover();
    const startMs = performance.now();
    const keys = await copy.compare();
    const auth = await this.#waitForQuiet(copy, known);
    await copy.leases.update();
    await copy.checkRevision();
    this.isOpening = true;
    await copy.send({ kind: 'finish', auth });
    return {
      revision: copy.revision,
      keys,
      leases: copy.leases.grantedSeconds.size,
      users: auth.users.size,
      changeoverMs: Math.round(performance.now() - startMs),
    };
  }

  /** Returns the present users. Leases expire without any client, so their deletions are no writes. */
  async #waitForQuiet(copy: Copy, known: Auth): Promise<Auth> {
    const { etcd } = this.options;
    const endMs = performance.now() + etcd.timeoutMs;
    let auth = known;
    for (let round = 0; ; round += 1) {
      auth = await currentAuth(etcd, auth);
      await copy.leases.update();
      await copy.pause(copy.caughtUpMs + quietMs - performance.now());
      const seen = { hasWrites: false };
      await copy.catchUp(round === 0 ? 'comparing' : 'waiting', async (changes) => {
        seen.hasWrites ||= !(await areExpiries(this.options, changes));
      });
      if (!seen.hasWrites) return auth;
      if (performance.now() > endMs)
        throw new MigrationError('etcd still receives writes; cut off all of its clients, or use --fence');
    }
  }
}
