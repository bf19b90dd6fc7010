import { isDeepStrictEqual } from 'node:util';
import type { SessionParameters } from '../../src/state/limits.js';
import type { Command, Session, WriteOperation } from '../../src/state/operation.js';
import { applyMemberCommand, foundedBy, withoutListing } from '../../src/replicated-log/membership.js';
import { smallDistanceSlots, smallMembers } from '../support/key-value-states.js';
import { chainedHash } from '../support/reference-fnv.js';

export interface ReferenceReply {
  readonly sequence: number;
  readonly result: object;
  readonly bytes: number;
  /** Undefined if it was applied in state version 1. */
  readonly write: WriteOperation | undefined;
  /** From state version 3 on. */
  readonly isHashedAsBytes: boolean;
}

export interface ReferenceSession {
  readonly id: number;
  acknowledged: number;
  usedAt: number;
  replies: ReferenceReply[];
}

const refused = (refusal: string) => ({ kind: 'refused', refusal });

/**
 * Simple reference implementation of the replicated state (R8). Sessions are a list in order of use, sums are
 * recomputed, and refusals have no text. Each command is in a slot of its own. The members are those of `smallMachine`.
 */
export class ReferenceState {
  readonly values = new Map<string, string>();
  sessions: ReferenceSession[] = [];
  /** The highest id issued. */
  issued = 0;
  /** The first id after the random offset; 0 before that. */
  firstId = 0;
  /** Counts opened sessions and writes with a session. */
  uses = 0;
  membership = foundedBy(smallMembers.map(({ id }) => id));
  #slots = 0;

  constructor(
    private readonly parameters: SessionParameters,
    public stateVersion = 3,
  ) {}

  apply(command: Command): object {
    this.#slots += 1;
    switch (command.kind) {
      case 'get':
        return {
          kind: 'get',
          value: this.values.get(command.key) ?? '',
          found: this.values.has(command.key),
        };
      case 'open-session':
        if (this.stateVersion > 1 && this.firstId === 0 && command.idOffset > 0) {
          this.issued += command.idOffset;
          this.firstId = this.issued + 1;
        } else if (this.stateVersion >= 16) this.issued += command.idOffset % 2 ** 23;
        this.issued += 1;
        this.uses += 1;
        this.sessions.push({ id: this.issued, acknowledged: 0, usedAt: this.uses, replies: [] });
        if (this.sessions.length > this.parameters.sessionLimit) this.#endOneSession();
        return { kind: 'session-opened', clientId: this.issued };
      case 'close-session':
        this.sessions = this.sessions.filter(({ id }) => id !== command.clientId);
        return { kind: 'session-closed' };
      case 'raise-version':
        this.stateVersion = Math.max(this.stateVersion, command.stateVersion);
        return { kind: 'version-raised', stateVersion: this.stateVersion };
      case 'write':
        return this.#write(command.session!, command.operation);
      case 'store-write':
      case 'renew-leases':
      case 'expire-lease':
      case 'set-limits':
      case 'set-alarm':
      case 'log-in':
      case 'import':
      case 'count-prefix':
      case 'forget-requests':
      case 'first-revision':
      case 'shard':
        throw new RangeError(`the reference has no ${command.kind}`);
      case 'register':
      case 'announce':
      case 'set-member-policy':
      case 'change-members':
      case 'settle-members': {
        if (this.stateVersion < 5) return { kind: 'members-refused', refusal: 'not-available' };
        const slot = this.#slots - 1;
        const known = this.stateVersion < 16 ? withoutListing(command) : command;
        const applied = applyMemberCommand(this.membership, slot, known, smallDistanceSlots);
        this.membership = applied.membership;
        return applied.result;
      }
    }
  }

  get repliesBytes(): number {
    return this.sessions.reduce((sum, session) => sum + this.#bytesOf(session), 0);
  }

  #endOneSession(): void {
    const unused = this.sessions.filter(({ acknowledged, replies }) => acknowledged + replies.length === 0);
    const endsUnused = this.stateVersion > 3 && 2 * unused.length > this.parameters.sessionLimit;
    const [ended] = endsUnused ? unused : this.sessions;
    this.sessions = this.sessions.filter((session) => session !== ended);
  }

  #write({ clientId, sequence, acknowledgedThrough }: Session, operation: WriteOperation): object {
    const session = this.sessions.find(({ id }) => id === clientId);
    if (session === undefined) {
      return refused(clientId >= this.firstId && clientId <= this.issued ? 'expired' : 'never-issued');
    }
    this.sessions = [...this.sessions.filter((other) => other !== session), session];
    this.uses += 1;
    session.usedAt = this.uses;
    session.acknowledged = Math.max(session.acknowledged, acknowledgedThrough);
    session.replies = session.replies.filter((reply) => reply.sequence > session.acknowledged);
    if (sequence <= session.acknowledged) return refused('already-acknowledged');
    const recorded = session.replies.find((reply) => reply.sequence === sequence);
    if (recorded !== undefined) {
      const isCopy = recorded.write === undefined || isDeepStrictEqual(recorded.write, operation);
      return isCopy ? recorded.result : refused('sequence-reused');
    }
    const isFull = this.#bytesOf(session) > this.parameters.sessionRepliesLimitBytes;
    if (isFull && sequence !== session.acknowledged + 1) return refused('replies-full');
    const previous = this.values.get(operation.key) ?? '';
    const result = this.#run(operation, previous);
    const text = operation.kind === 'put-hash' ? previous : '';
    const write = this.stateVersion > 1 ? operation : undefined;
    session.replies.push({
      sequence,
      result,
      bytes: 64 + Buffer.byteLength(text),
      write,
      isHashedAsBytes: this.stateVersion > 2,
    });
    while (this.repliesBytes > this.parameters.repliesLimitBytes) this.sessions.shift();
    return result;
  }

  #run({ kind, key, value }: WriteOperation, previous: string): object {
    switch (kind) {
      case 'put':
        this.values.set(key, value);
        return { kind };
      case 'append':
        this.values.set(key, previous + value);
        return { kind };
      case 'put-hash':
        this.values.set(key, chainedHash(previous, value));
        return { kind, previousValue: previous };
    }
  }

  #bytesOf({ replies }: ReferenceSession): number {
    return replies.reduce((sum, { bytes }) => sum + bytes, 0);
  }
}
