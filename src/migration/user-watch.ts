/**
 * The alarm does not stop changes of users and roles, and no watch reports them. Each one raises the revision of etcd's users, except
 * `auth enable`, so that revision and that switch are polled. A change counts as a loss, and is not copied: Synod may have changes of its
 * own, and an older etcd accepts them from any user.
 */

import { AuthService } from '../../gen/etcdserverpb/rpc.js';
import { initialAuth, type Auth } from '../state/auth/auth.js';
import type { AuthStamp } from '../state/messages/changeover.js';
import { authChanges } from './auth-changes.js';
import { isLoginRefusal, MigrationError } from './endpoints.js';
import type { EtcdServer } from './server.js';
import { currentAuth, hasAuthChanged } from './source.js';
import { isAuthEnabled, metricOf } from './weak-fences.js';

const usersChanged = 'the users or roles of etcd have changed since the changeover, but not those of Synod';
const descriptionLimitCharacters = 2000;

function partsOf(loss: string): { readonly ofKeys: string; readonly ofUsers: string } {
  const start = loss.indexOf(usersChanged);
  if (start < 0) return { ofKeys: loss, ofUsers: '' };
  return { ofKeys: loss.slice(0, start).replace(/; $/, ''), ofUsers: loss.slice(start) };
}

/** Synod records one text for a loss. What is seen of the keys must not replace what is known of the users, nor the reverse. */
export function mergedLoss(known: string | undefined, seen: string | undefined): string | undefined {
  if (known === undefined || seen === undefined) return seen ?? known;
  const before = partsOf(known);
  const after = partsOf(seen);
  // Only the command that has copied the users can name their changes.
  const ofUsers = before.ofUsers.startsWith(after.ofUsers) ? before.ofUsers : after.ofUsers;
  return [after.ofKeys || before.ofKeys, ofUsers].filter(Boolean).join('; ');
}

export class UserWatch {
  /** Describes how the users have changed; undefined if no change was seen. */
  loss: string | undefined;
  /** The servers that have accepted the login of this command. A later refusal shows a change. */
  readonly #admitting = new Set<EtcdServer>();
  /** The newest state of the users that was seen. */
  #seen: AuthStamp;
  /** Where a change was seen that `describe` has yet to name. */
  #unnamedAt: EtcdServer | undefined;

  /**
   * @param opened etcd's users at the changeover
   * @param copied the same users in full, if this process has copied them
   */
  constructor(
    private readonly clusterId: string,
    opened: AuthStamp,
    private readonly copied: Auth | undefined,
  ) {
    this.#seen = opened;
  }

  isAdmittedAt(server: EtcdServer): boolean {
    return this.#admitting.has(server);
  }

  /** Synod may take over the address of a member that has stopped, and has its own users. */
  forget(server: EtcdServer): void {
    this.#admitting.delete(server);
  }

  /** @throws MigrationError if the users cannot be checked */
  async check(server: EtcdServer): Promise<void> {
    const found = await this.#stampAt(server).catch((error: unknown) => {
      const isRefused = isLoginRefusal(error) && !error.message.includes('invalid auth token');
      if (isRefused && this.#admitting.has(server)) this.loss ??= usersChanged;
      throw error;
    });
    if (found === undefined) return;
    this.#admitting.add(server);
    // A member of etcd 3.4 reports its own state, which can be behind.
    if (found.revision < this.#seen.revision) return;
    if (found.revision === this.#seen.revision && found.isEnabled === this.#seen.isEnabled) return;
    this.#seen = found;
    this.#unnamedAt = server;
    this.loss ??= usersChanged;
  }

  /** Names the changes. That takes a snapshot, so the checks do not wait for it, and its failure leaves the loss as it is. */
  async describe(): Promise<void> {
    const server = this.#unnamedAt;
    if (server === undefined || this.copied === undefined) return;
    this.#unnamedAt = undefined;
    const found = await currentAuth(server.calls, this.copied).catch(() => undefined);
    if (found === undefined) return;
    const changes = authChanges(this.copied, found) ?? 'the change was undone';
    this.loss = `${usersChanged} (${changes.slice(0, descriptionLimitCharacters)})`;
  }

  /** Returns undefined if another cluster responds. */
  async #stampAt(server: EtcdServer): Promise<AuthStamp | undefined> {
    const { calls } = server;
    try {
      const { header, enabled, authRevision } = await calls.call(AuthService.authStatus, {});
      if (String(header?.clusterId) !== this.clusterId) return undefined;
      return { isEnabled: enabled, revision: Number(authRevision) };
    } catch (error) {
      // etcd 3.4 lacks the method.
      if (!(error instanceof MigrationError) || error.code !== 'UNIMPLEMENTED') throw error;
    }
    // A move takes no snapshot of an etcd 3.4 without users and roles, so it does not know their revision.
    if (!this.#seen.isEnabled && (await hasAuthChanged(calls, this.copied ?? initialAuth)) === false)
      return this.#seen;
    const revision = await metricOf(server, 'etcd_debugging_auth_revision');
    if (revision === undefined)
      throw new MigrationError(`${calls.name} serves no /metrics, so its users cannot be watched`);
    // `auth disable` raises the revision, and etcd would log each probe as a failed login.
    return { isEnabled: this.#seen.isEnabled || (await isAuthEnabled(calls)), revision };
  }
}
