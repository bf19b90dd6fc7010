// A cluster that grew from one member leaves that member with a configuration that names no peer. If it loses its directory, it
// founds an empty cluster with the same id, and has no peer to ask (R11). But its former peers keep sending Hellos to its address.
// The first such Hello stops it, and its directory records that, because the peers may be down at its next start (R27).

import type { ReplicaId } from '../../replicated-log/ids.js';
import type { Member, PeerRegistry } from '../../replicated-log/peer-registry.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Clock } from '../../runtime/clock.js';
import type { Logger } from '../../runtime/logger.js';
import type { DataDirectory } from './data-directory.js';
import { DirectoryMismatch, recordFounding } from './identity.js';

interface Settings {
  readonly me: ReplicaId;
  readonly members: readonly Member[];
  readonly directory: DataDirectory | undefined;
  readonly keepCluster?: boolean;
  readonly listensFirst?: boolean;
  readonly helloIntervalMs: number;
  readonly electionTimeoutMs: number;
  readonly clock: Clock;
  readonly logger: Logger;
}

const disputed = (witness: string): DirectoryMismatch =>
  new DirectoryMismatch(
    `this member began a new cluster without data, but ${witness} has shown that the cluster already exists, and that this member had ` +
      'another data directory in it. Nothing was deleted. To rejoin, move this directory aside, run `etcdctl member remove` and ' +
      '`etcdctl member add` at another member, and start with the settings that it prints; with `synod serve`, use --join and ' +
      '`synod member replace`. To keep the new cluster instead, without the data of the others, start once with --keep-cluster',
  );

/** Applies `keepCluster`, or refuses a directory that a peer has disputed. @throws DirectoryMismatch */
export async function checkFounding({ directory, keepCluster, logger }: Settings): Promise<void> {
  if (directory?.founding !== 'empty' && directory?.founding !== 'disputed') return;
  if (keepCluster) {
    await recordFounding(directory.disk, 'kept');
    logger.warn(
      'cluster-kept',
      'former peers can no longer stop this member; later starts do not need the flag',
    );
  } else if (directory.founding === 'disputed') throw disputed('a peer');
}

/** A peer sends a Hello in each interval, but may first have to time out on its connection to the former process. */
const listeningHellos = 4;

export interface LoneFounderOptions {
  readonly settings: Settings;
  readonly registry: Pick<PeerRegistry, 'epochs'>;
  /** Whether an earlier start got as far as voting. One that was interrupted while it listened did not. */
  readonly hasVoted: boolean;
  readonly closing: CancelSignal;
  readonly onFailure: (error: unknown) => void;
}

/** Has no effect on any other replica than a lone founder that began without data. */
export class LoneFounder {
  readonly #options: LoneFounderOptions;
  #isListening: boolean;
  #listened: Promise<void> | undefined;
  /** Resolves when the directory has recorded it. */
  #dispute: Promise<Error> | undefined;

  constructor(options: LoneFounderOptions) {
    this.#options = options;
    this.#isListening = options.settings.listensFirst === true && !options.hasVoted && this.#canBeDisputed;
  }

  /** Whether the replica must not serve yet. */
  get isListening(): boolean {
    return this.#isListening;
  }

  /** Resolves when former peers have had time to call. @throws DirectoryMismatch if one has */
  listen(): Promise<void> {
    return (this.#listened ??= this.#listen());
  }

  async #listen(): Promise<void> {
    if (!this.#isListening) return;
    const { clock, helloIntervalMs, electionTimeoutMs } = this.#options.settings;
    // Operators raise the election timeout for a slow network.
    await clock.sleep(listeningHellos * helloIntervalMs + electionTimeoutMs, this.#options.closing);
    if (this.#dispute !== undefined) throw await this.#dispute;
    this.#isListening = false;
  }

  onFormerPeer(peer: ReplicaId): void {
    if (this.#dispute !== undefined || this.#options.closing.aborted || !this.#canBeDisputed) return;
    this.#dispute = this.#stop(disputed(`replica ${peer}`));
  }

  async #stop(error: Error): Promise<Error> {
    const { settings, onFailure } = this.#options;
    const { directory, logger } = settings;
    if (directory !== undefined)
      await recordFounding(directory.disk, 'disputed').catch((cause: unknown) =>
        logger.error('dispute-not-recorded', 'cannot record why this member stops; do not restart it', {
          error: String(cause),
        }),
      );
    onFailure(error);
    return error;
  }

  /** An operator who has added voters has accepted the new cluster. */
  get #canBeDisputed(): boolean {
    const { directory, keepCluster, members, me } = this.#options.settings;
    if (keepCluster || this.#options.registry.epochs.current.number > 0) return false;
    return directory === undefined ? members.every(({ id }) => id === me) : directory.founding === 'empty';
  }
}
