import type { Author } from '../../gen/synod/trail/v1/trail.js';

/** Names the author of a change in a few words. The names are not escaped. */
export function authorText({ caller, member, operation, lease }: Author): string {
  if (caller !== undefined) return caller.user === '' ? caller.address : `${caller.user}@${caller.address}`;
  if (operation === 'expire-lease') return `expiry of lease ${lease}`;
  return operation === 'end-lease' ? `end of lease ${lease}` : `member ${member}`;
}
