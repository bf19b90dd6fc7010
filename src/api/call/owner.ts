import { createHash } from 'node:crypto';
import { noOwner, replicasOwner, type Owner } from '../../state/auth/owner.js';
import type { Call } from './call.js';

const hashBytes = 6;

/** Must not change, because all replicas must derive the same owner. */
export const ownerNamed = (user: string): Owner =>
  replicasOwner + 1 + createHash('sha256').update(user).digest().readUIntBE(0, hashBytes);

const rememberedUsers = 1024;
const owners = new Map<string, Owner>();

/** The owner of the sessions and request ids of a call whose permissions are checked, here or by the group that has passed it on. */
export function ownerOfCall({ user = '' }: Call): Owner {
  if (user === '') return noOwner;
  const owner = owners.get(user) ?? ownerNamed(user);
  if (owners.size === rememberedUsers) owners.clear();
  owners.set(user, owner);
  return owner;
}
