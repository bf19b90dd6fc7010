import type { ServerAddress, ServerIncarnation } from './ids.js';

/** A numbered view. Number 0, without a primary, stands for no view yet. */
export interface View {
  readonly viewNumber: number;
  readonly primary: ServerAddress | undefined;
  readonly backup: ServerAddress | undefined;
}

/** Reports that a server is alive, and acknowledges its view. */
export interface Ping {
  readonly server: ServerAddress;
  /** 0 if the server has just started or does not have the state that its role needs. */
  readonly viewNumber: number;
  /** Undefined if the server sends none. Then every ping of a member with view number 0 counts as a restart. */
  readonly incarnation: ServerIncarnation | undefined;
}

interface Server {
  /** The server's current process: the last one that pinged with view number 0, unless `#isSuccessor` corrects that. */
  incarnation: ServerIncarnation | undefined;
  /** Earlier processes. Their pings are usually delayed ones. */
  readonly past: ServerIncarnation[];
  lastPingTick: number;
  /** The view at the time of the last ping. */
  lastPingView: number;
}

/** The state of the primary or the backup since the view began. */
interface MemberState {
  /** The primary has acknowledged the view; the backup has the whole state. */
  isConfirmed: boolean;
  /** The member has restarted and lost its state. */
  hasRestarted: boolean;
  /** Another process has pinged, but its ping may be delayed. A ping of the current process clears the suspicion. */
  seemsRestarted: boolean;
}

const noView: View = { viewNumber: 0, primary: undefined, backup: undefined };
const newMember = (): MemberState => ({ isConfirmed: false, hasRestarted: false, seemsRestarted: false });

/** Number of earlier processes kept for each server, to recognize their delayed pings. */
const pastIncarnationsLimit = 64;
const serverLimit = 1000;

/**
 * The view service as a deterministic state machine driven by pings and ticks. A view ends when a member is dead or has
 * restarted, or when there is no backup but a server could become one. It never ends before its primary has acknowledged
 * it. The next primary is the current primary or backup.
 *
 * A backup is promoted only after it has pinged with the number of the view, which it does once it has the whole state.
 * The view-service lab does not require this; there, a primary that dies during the transfer leaves an empty successor.
 */
export class ViewStateMachine {
  readonly #deadPings: number;
  readonly #servers = new Map<ServerAddress, Server>();
  #view = noView;
  #primary = newMember();
  #backup = newMember();
  #ticks = 0;
  #viewStartTick = 0;

  /** @param deadPings number of ticks without a ping after which a server is considered dead */
  constructor(deadPings: number) {
    this.#deadPings = deadPings;
  }

  get view(): View {
    return this.#view;
  }

  /** Whether the primary has acknowledged this view. */
  get isAcknowledged(): boolean {
    return this.#primary.isConfirmed;
  }

  /** Whether the backup has the whole state. Only then can it be promoted. */
  get isBackupReady(): boolean {
    return this.#view.backup !== undefined && this.#backup.isConfirmed && !this.#backup.hasRestarted;
  }

  /** All servers that have pinged, in the order of their first ping. */
  get servers(): { readonly address: ServerAddress; readonly isAlive: boolean }[] {
    return [...this.#servers.keys()].map((address) => ({ address, isAlive: !this.#isSilent(address) }));
  }

  /** Why no next view can start although one is needed; empty otherwise. */
  get unavailableReason(): string {
    const { viewNumber, primary, backup } = this.#view;
    if (primary === undefined) return 'no server has pinged yet';
    if (!this.isAcknowledged) {
      const isOverdue = this.#ticks - this.#viewStartTick > this.#deadPings;
      return isOverdue || this.#isPrimaryGone()
        ? `view ${viewNumber} is waiting for its primary ${primary} to acknowledge it`
        : '';
    }
    if (!this.#isPrimaryGone() || this.#canPromote()) return '';
    const holders =
      backup !== undefined && this.#backup.isConfirmed
        ? `the only servers with the data, ${primary} and ${backup}, are gone`
        : `the only server with the data, ${primary}, is gone`;
    return `view ${viewNumber}: ${holders}; a restarted server is empty and cannot take over`;
  }

  /** Processes a ping. @throws RangeError for a new server beyond the limit of 1,000 */
  ping({ server: address, viewNumber, incarnation }: Ping): void {
    const server = this.#serverOf(address, viewNumber, incarnation);
    if (server === undefined) return;
    server.lastPingTick = this.#ticks;
    server.lastPingView = this.#view.viewNumber;
    if (address === this.#view.primary) this.#primary.seemsRestarted = false;
    if (this.#view.primary === undefined && viewNumber === 0) {
      this.#begin(address, undefined);
    } else if (viewNumber === this.#view.viewNumber) {
      this.#confirmMember(address);
    }
    this.#advance();
  }

  /** Called once per ping interval. */
  tick(): void {
    this.#ticks += 1;
    this.#advance();
  }

  /** The server that sent a ping; undefined if the ping is from an earlier process and must be ignored. */
  #serverOf(
    address: ServerAddress,
    viewNumber: number,
    incarnation: ServerIncarnation | undefined,
  ): Server | undefined {
    const server = this.#servers.get(address);
    if (server === undefined) return this.#newServer(address, incarnation);
    if (incarnation !== undefined && incarnation === server.incarnation) return server;
    if (incarnation === undefined && viewNumber !== 0) return server;
    if (viewNumber === 0) {
      if (incarnation !== undefined && server.past.includes(incarnation)) return undefined;
      if (this.#isLastStateHolder(address) && incarnation !== undefined && server.incarnation !== undefined) {
        this.#primary.seemsRestarted = true;
        return undefined;
      }
    } else if (!this.#isSuccessor(address, server, viewNumber)) return undefined;
    if (server.incarnation !== undefined) server.past.push(server.incarnation);
    server.past.splice(0, server.past.length - pastIncarnationsLimit);
    server.incarnation = incarnation;
    this.#markRestarted(address);
    return server;
  }

  #newServer(address: ServerAddress, incarnation: ServerIncarnation | undefined): Server {
    if (this.#servers.size >= serverLimit) this.#forgetSilentServer();
    if (this.#servers.size >= serverLimit) {
      throw new RangeError(
        `server ${address} is rejected: this view service has reached its limit of ${serverLimit} servers`,
      );
    }
    const server = {
      incarnation,
      past: [],
      lastPingTick: this.#ticks,
      lastPingView: this.#view.viewNumber,
    };
    this.#servers.set(address, server);
    return server;
  }

  /** Makes room for another server. Members of the view are kept. */
  #forgetSilentServer(): void {
    const silent = [...this.#servers.keys()].find(
      (address) => this.#memberOf(address) === undefined && this.#isSilent(address),
    );
    if (silent !== undefined) this.#servers.delete(silent);
  }

  /**
   * Whether no other server could take over from this one. Then an apparent restart changes nothing yet: the ping that
   * reports it may be delayed, and the current process may still be alive.
   */
  #isLastStateHolder(address: ServerAddress): boolean {
    const isHolder = address === this.#view.primary && this.#hasState(this.#primary);
    return isHolder && !(this.isAcknowledged && this.#canPromote());
  }

  /**
   * Whether the pinging process is newer than the recorded one, whose ping with view number 0 was delayed. Processes of one
   * server never overlap, so a process that has the current view is newer if the recorded one has not pinged in that view.
   * If the server has no state to lose, silence of the recorded process is sufficient. A primary with state is never
   * replaced in this way.
   */
  #isSuccessor(address: ServerAddress, recorded: Server, viewNumber: number): boolean {
    if (viewNumber !== this.#view.viewNumber) return false;
    const isPrimary = address === this.#view.primary;
    if (!isPrimary && recorded.lastPingView < viewNumber) return true;
    const mayHaveState = isPrimary ? this.#hasState(this.#primary) : this.#memberOf(address) !== undefined;
    return !mayHaveState && this.#isSilent(address);
  }

  #confirmMember(address: ServerAddress): void {
    const member = this.#memberOf(address);
    if (member !== undefined && !member.hasRestarted) member.isConfirmed = true;
  }

  /** A member without state has lost nothing and keeps its role. */
  #markRestarted(address: ServerAddress): void {
    const member = this.#memberOf(address);
    if (member !== undefined && this.#hasState(member)) member.hasRestarted = true;
  }

  #hasState(member: MemberState): boolean {
    return member.isConfirmed || (member === this.#primary && this.#view.viewNumber > 1);
  }

  #memberOf(address: ServerAddress): MemberState | undefined {
    if (address === this.#view.primary) return this.#primary;
    return address === this.#view.backup ? this.#backup : undefined;
  }

  #isSilent(address: ServerAddress): boolean {
    const { lastPingTick = -Infinity } = this.#servers.get(address) ?? {};
    return this.#ticks - lastPingTick > this.#deadPings;
  }

  #isPrimaryGone(): boolean {
    const { primary } = this.#view;
    return (
      primary !== undefined &&
      (this.#isSilent(primary) || this.#primary.hasRestarted || this.#primary.seemsRestarted)
    );
  }

  #isBackupGone(): boolean {
    const { backup } = this.#view;
    return backup !== undefined && (this.#isSilent(backup) || this.#backup.hasRestarted);
  }

  #canPromote(): boolean {
    return this.isBackupReady && !this.#isBackupGone();
  }

  /** Starts the next view if the current one must end. */
  #advance(): void {
    const { primary, backup } = this.#view;
    if (primary === undefined || !this.isAcknowledged) return;
    if (this.#isPrimaryGone()) {
      if (backup !== undefined && this.#canPromote()) this.#begin(backup, this.#candidate([backup]));
      return;
    }
    if (backup !== undefined && !this.#isBackupGone()) return;
    const next = this.#candidate([primary]);
    if (backup !== undefined || next !== undefined) this.#begin(primary, next);
  }

  /** Selects the next backup: a live server outside the current view, or else a live member. */
  #candidate(excluded: readonly ServerAddress[]): ServerAddress | undefined {
    const { primary, backup } = this.#view;
    const alive = [...this.#servers.keys()].filter(
      (address) => !excluded.includes(address) && !this.#isSilent(address),
    );
    return alive.find((address) => address !== primary && address !== backup) ?? alive[0];
  }

  #begin(primary: ServerAddress, backup: ServerAddress | undefined): void {
    this.#view = { viewNumber: this.#view.viewNumber + 1, primary, backup };
    this.#primary = newMember();
    this.#backup = newMember();
    this.#viewStartTick = this.#ticks;
  }
}
