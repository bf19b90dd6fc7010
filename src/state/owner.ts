import { createHash } from 'node:crypto';

/** The user of a session or a request id. It is a hash of the user's name, so records have the same size for all names. */
export type Owner = number;

/** Of what was created without authentication, or before state version 15. */
export const noOwner: Owner = 0;

/** Of the sessions in which replicas number their batches (R9). */
export const replicasOwner: Owner = 1;

const hashBytes = 6;

/** Must not change, because all replicas must derive the same owner. */
export const ownerNamed = (user: string): Owner =>
  replicasOwner + 1 + createHash('sha256').update(user).digest().readUIntBE(0, hashBytes);

/** A client has no owner while authentication is disabled, and may then use the sessions of all users. */
export function mayUse(client: Owner, owner: Owner): boolean {
  if (owner === replicasOwner) return false;
  return client === owner || client === noOwner || owner === noOwner;
}

/** Messages and records leave the field out for `noOwner`, so they equal those of earlier state versions. */
export const ownerField = (owner = noOwner): { readonly owner?: Owner } =>
  owner === noOwner ? {} : { owner };
