import { noOwner, ownerNamed, type Owner } from '../../state/owner.js';
import type { Call } from './call.js';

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
