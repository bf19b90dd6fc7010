import { majorityOf, replicaId } from '../replicated-log/ids.js';
import type { Member } from '../replicated-log/peer-registry.js';
import { formatAddress, parseAddress, type Address } from '../rpc/address.js';
import { errorMessage } from '../runtime/errors.js';

export { majorityOf };
export { urlLimit } from '../replicated-log/membership-check.js';
export { addressOfUrl, sortedUrls, urlWith, type PeerUrlSettings } from '../replicated-log/peer-urls.js';

/** A member as given by the user. */
export interface MemberOption {
  readonly id: number;
  /** The address for the other replicas. */
  readonly address: string;
}

/** Lets a caller pass `undefined` for an option that it does not set. */
export type Given<Options> = {
  [Name in keyof Options]: undefined extends Options[Name] ? Options[Name] | undefined : Options[Name];
};

/** Invalid options. The message names the value, the limit and the remedy. */
export class OptionsError extends Error {
  readonly code = 'SYNOD_INVALID_OPTIONS';

  constructor(message: string) {
    super(message);
    this.name = 'OptionsError';
  }
}

/** @throws OptionsError unless `value` is a number above 0 */
export function checkPositive(name: string, value: number): number {
  if (Number.isFinite(value) && value > 0) return value;
  throw new OptionsError(`${name} is ${value}; it must be a number greater than 0`);
}

/** @throws OptionsError unless `text` is an address */
export function checkAddress(text: string): Address {
  try {
    return parseAddress(text);
  } catch (error) {
    throw new OptionsError(errorMessage(error));
  }
}

const duplicateOf = <Value>(values: readonly Value[]): Value | undefined =>
  values.find((value, index) => values.indexOf(value) !== index);

/**
 * Validates a list of members, which must include `me`. Returns it sorted by id, so that equal lists compare equal.
 * @throws OptionsError
 */
export function checkMembers(options: readonly MemberOption[], me: number): readonly Member[] {
  if (!Array.isArray(options)) throw new OptionsError('peers must be an array of { id, address }');
  const members = options.map(checkMember);
  const duplicateId = duplicateOf(members.map(({ id }) => id));
  if (duplicateId !== undefined)
    throw new OptionsError(`id ${duplicateId} is listed twice; give every replica its own id`);
  const duplicateAddress = duplicateOf(members.map(({ address }) => address));
  if (duplicateAddress !== undefined) {
    throw new OptionsError(`address ${duplicateAddress} is listed twice; give every replica its own address`);
  }
  if (!members.some(({ id }) => id === me)) {
    const ids = members.map(({ id }) => id).join(', ');
    throw new OptionsError(
      `the peers (${ids || 'none'}) do not include this replica's own id ${me}; add ${me}=HOST:PORT`,
    );
  }
  return members.sort((left, right) => left.id - right.id);
}

function checkMember({ id, address }: MemberOption): Member {
  try {
    return { id: replicaId(id), address: formatAddress(parseAddress(address)) };
  } catch (error) {
    throw new OptionsError(errorMessage(error));
  }
}
