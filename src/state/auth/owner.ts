/** The user of a session or a request id. It is a hash of the user's name, so records have the same size for all names. */
export type Owner = number;

/** Of what was created without authentication, or before state version 15. */
export const noOwner: Owner = 0;

/** Of the sessions in which replicas number their batches (R9). */
export const replicasOwner: Owner = 1;

/** A client has no owner while authentication is disabled, and may then use the sessions of all users. */
export function mayUse(client: Owner, owner: Owner): boolean {
  if (owner === replicasOwner) return false;
  return client === owner || client === noOwner || owner === noOwner;
}

/** Messages and records leave the field out for `noOwner`, so they equal those of earlier state versions. */
export const ownerField = (owner = noOwner): { readonly owner?: Owner } =>
  owner === noOwner ? {} : { owner };
