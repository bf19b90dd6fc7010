/**
 * Generates logs with every kind of command, among them copies, reused sequences and outdated fences. The hashes of their results are
 * recorded, so the log of a released state version must never change. New commands belong under a condition on the version.
 */

import { createHash } from 'node:crypto';
import { Step, type ShardCommand } from '../../gen/synod/shard/v1/state.js';
import { mapCommand } from '../../src/replica/shards/local-group.js';
import { replicaId, incarnation } from '../../src/replicated-log/ids.js';
import { encodeCommand } from '../../src/state/parts/command.js';
import { withBatchSession } from '../../src/state/codec/encoded-write.js';
import { encodeIssuer } from '../../src/state/codec/issuer.js';
import type { ImportAction } from '../../src/state/import/steps.js';
import type { KeyValueStateMachine } from '../../src/state/machine.js';
import type { Transaction, TransactionOperation } from '../../src/state/mvcc/transaction.js';
import { clientId, type Session, type Command, type SessionOperation } from '../../src/state/operation.js';
import { session } from '../support/commands.js';
import { groupNamed } from './shards/two-groups.js';

/** Proposes commands that suit the present state of a machine, so that most of them have an effect. */
export class RandomLog {
  #draws = 0;
  #sequence = 0;
  readonly #earlier: Uint8Array[] = [];

  constructor(
    private readonly name: string,
    private readonly state: KeyValueStateMachine,
    private readonly hasShards: boolean,
  ) {}

  nextSlot(): Uint8Array[] {
    const commands = this.#list(5, () =>
      this.#earlier.length > 0 && this.#below(8) === 0
        ? this.#pick(...this.#earlier.slice(-9))
        : this.#next(),
    );
    this.#earlier.push(...commands);
    return commands;
  }

  #below(bound: number): number {
    return (
      createHash('sha1')
        .update(`${this.name} ${this.#draws++}`)
        .digest()
        .readUInt32LE() % bound
    );
  }

  #pick<const Items extends unknown[]>(...items: Items): Items[number] {
    return items[this.#below(items.length)];
  }

  #list<Item>(limit: number, item: () => Item): Item[] {
    return Array.from({ length: this.#below(limit + 1) }, item);
  }

  #next(): Uint8Array {
    if (this.state.sessions.size === 0) return encodeCommand({ kind: 'open-session', idOffset: 2 ** 40 });
    const command = this.#below(4) === 0 ? this.#other() : this.#write();
    const fence = Math.max(0, this.state.administration.fence - Number(this.#below(12) === 0));
    const user = this.#pick('', '', 'root', 'app');
    const issuer =
      this.state.stateVersion >= 7 && (fence > 0 || user !== '') ? [encodeIssuer({ fence, user })] : [];
    const bytes = Buffer.concat([...issuer, encodeCommand(command)]);
    // This value is not UTF-8.
    if (command.kind === 'write' && bytes.includes('???')) bytes[bytes.indexOf('???')] = 0xff;
    const beginsBatch = 'session' in command && command.session === undefined && this.#below(3) > 0;
    return beginsBatch ? withBatchSession(bytes, this.#session()) : bytes;
  }

  #session(): Session {
    const sequence = (this.#sequence += this.#below(20) === 0 ? 0 : 1) + 8;
    const id = this.state.sessions.nextClientId - (this.#below(10) === 0 ? this.#below(5) : 1);
    return session(Math.max(1, id), sequence, sequence - 1 - this.#below(7));
  }

  #write(): Command {
    const common = {
      session: this.state.stateVersion >= 11 && this.#below(3) > 0 ? undefined : this.#session(),
      ...(this.#below(4) === 0 && { requestId: `id ${this.#sequence >> 2}` }),
    };
    if (this.#below(4) >= (this.state.stateVersion < 4 ? 3 : 1))
      return { kind: 'store-write', ...common, operation: this.#storeOperation() };
    const kind = this.#pick('put', 'append', 'put-hash');
    const value = this.#pick('', 'x', 'é', '???', 'long '.repeat(21));
    return { kind: 'write', ...common, operation: { kind, key: this.#pick('a', 'b', 'é'), value } };
  }

  #key = () => this.#pick('a', 'a\0', 'b', 'c', 'd'.repeat(70), '\xff');
  #value = () =>
    this.#pick('', 'x', '\xff\0\x80', '\xe9value'.repeat(this.#below(60)), 'y'.repeat(this.#below(9)));
  #lease = () => this.#pick('-3', '5', '9223372036854775807');
  #range = () => ({ key: this.#key(), end: this.#pick(undefined, undefined, this.#key(), '\0') });
  #revision = () => {
    const { version, versions } = this.state;
    return Math.max(1, (version.hasVersionedStore ? versions.revision : 0) + 1 - this.#below(12));
  };

  #storeOperation(): SessionOperation {
    if (this.#below(3) > 0) return { kind: 'transaction', transaction: this.#transaction(2) };
    const action = this.#pick('add-user', 'add-role', 'grant-role', 'grant-permission', 'enable', 'disable');
    const name = this.#pick('root', 'app');
    const permission = { type: 2, ...this.#range() };
    return this.#pick(
      { kind: 'compact', revision: this.#revision() },
      { kind: 'grant-lease', id: this.#lease(), ttlSeconds: 5 },
      { kind: 'grant-lease', id: this.#lease(), ttlSeconds: 60 },
      { kind: 'revoke-lease', id: this.#lease() },
      {
        kind: 'change-auth',
        change: { action, user: name, role: name, passwordHash: undefined, permission },
      },
    );
  }

  #transaction(depth: number): Transaction {
    const compares = this.#list(2, () => ({
      range: this.#range(),
      relation: this.#pick('equal', 'greater', 'less', 'not-equal'),
      ...this.#pick(
        { target: this.#pick('version', 'create', 'mod'), operand: this.#pick(-1, 0, 1, this.#revision()) },
        { target: 'lease', operand: this.#pick('0', this.#lease()) },
        { target: 'value', operand: this.#value() },
      ),
    }));
    const operation = (): TransactionOperation => {
      if (depth > 0 && this.#below(10) === 0)
        return { kind: 'transaction', transaction: this.#transaction(depth - 1) };
      const put = {
        kind: 'put',
        key: this.#key(),
        value: this.#value(),
        lease: undefined,
        keepsLease: false,
      } as const;
      return this.#pick(
        put,
        put,
        { ...put, lease: this.#lease() },
        { ...put, ...this.#pick({ value: undefined }, { keepsLease: true }) },
        { kind: 'delete', range: this.#range() },
        { kind: 'read', range: this.#range(), revision: this.#pick(undefined, this.#revision()) },
      );
    };
    return { compares, success: this.#list(3, operation), failure: this.#list(3, operation) };
  }

  #other(): Command {
    const { versions, sessions, membership, administration } = this.state;
    const id = this.#lease();
    const replica = replicaId(1 + this.#below(4));
    const epoch = membership.epochs.at(-1)!.number;
    const address = `host:${replica}`;
    const move = { number: 1, start: 'a', end: 'b', source: 1, target: 2 };
    const shard: ShardCommand = this.#pick(
      mapCommand({ $case: 'join', value: { groups: [groupNamed('two')] } }, groupNamed('one')),
      {
        kind: { $case: 'step', value: { move, step: this.#pick(Step.BEGIN, Step.FREEZE), piece: undefined } },
      },
    );
    const usual = administration.isImporting
      ? ({ kind: 'finish', auth: administration.auth } as const)
      : ({ kind: 'begin', compactRevision: 0 } as const);
    const fence = { kind: 'fence', sourceClusterId: '1', alarmId: '2' } as const;
    const action = this.state.version.hasChangeovers
      ? this.#pick(
          usual,
          usual,
          administration.isImporting ? fence : { kind: 'confirm' as const },
          {
            kind: 'abort',
            alarmId: '2',
          },
          this.#pick<ImportAction[]>(
            {
              kind: 'claim',
              sourceClusterId: '1',
              isMove: true,
              isRestricted: false,
              isTrusted: false,
              hasMismatch: false,
            },
            { kind: 'report', isRestricted: true, proof: { revision: 1, timeMs: 5 } },
            { kind: 'compact', revision: 1 },
            { kind: 'freeze', alarmId: '3' },
            { kind: 'thaw', alarmId: '3' },
            { kind: 'thaw', alarmId: '3' },
          ),
        )
      : usual;
    return this.#pick(
      { kind: 'get', key: this.#pick('a', 'b') },
      this.#pick(
        { kind: 'open-session', idOffset: 7 },
        { kind: 'close-session', clientId: clientId(Math.max(1, sessions.nextClientId - 2)) },
      ),
      { kind: 'renew-leases', ids: [id, this.#lease()] },
      { kind: 'expire-lease', id, renewal: this.#pick(1, versions.leases.get(id)?.renewal ?? 1) },
      {
        kind: 'set-limits',
        quotaBytes: this.#pick(0, 1500, 99_999),
        historyBytes: this.#pick(2000, 9000),
        isDefault: this.#pick(true, false),
      },
      { kind: 'set-alarm', member: '7', isActive: this.#below(9) === 0 },
      this.#pick(
        {
          kind: 'register',
          id: replica > 3 ? undefined : replica,
          directory: incarnation(`${replica}`.repeat(32)),
          address,
          urls: [`http://${address}`],
        },
        { kind: 'announce', id: replica, address, becomesVoter: false },
        { kind: 'set-member-policy', replaceAfterMs: 60_000 },
        { kind: 'change-members', epoch, add: [replica], remove: [] },
        { kind: 'settle-members', epoch },
        { kind: 'log-in', user: 'app', tokenHash: 'h', revision: 1 },
      ),
      this.hasShards
        ? { kind: 'shard', command: shard }
        : { kind: 'import', run: 'run', number: administration.importStep + 1, action },
    );
  }
}
