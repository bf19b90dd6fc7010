declare const brand: unique symbol;

/** The address of a server, which is also its name in views. */
export type ServerAddress = string & { readonly [brand]: 'ServerAddress' };

/** Identifies one process of a server; a restart changes it. */
export type ServerIncarnation = string & { readonly [brand]: 'ServerIncarnation' };

/** Identifies one process of the view service. Views of different processes are unrelated (R16). */
export type ViewServiceIncarnation = string & { readonly [brand]: 'ViewServiceIncarnation' };

const isOfLength = (value: string, limit: number): boolean => value.length > 0 && value.length <= limit;

/** Longer than any socket path, and than any host name with a port. */
const addressLimit = 512;
const incarnationLimit = 64;

const isServerAddress = (value: string): value is ServerAddress => isOfLength(value, addressLimit);
const isServerIncarnation = (value: string): value is ServerIncarnation =>
  isOfLength(value, incarnationLimit);
const isViewServiceIncarnation = (value: string): value is ViewServiceIncarnation =>
  isOfLength(value, incarnationLimit);

/** @throws RangeError if it is empty or longer than 512 characters */
export function serverAddress(value: string): ServerAddress {
  if (!isServerAddress(value))
    throw new RangeError(`server "${value}" must have 1 to ${addressLimit} characters`);
  return value;
}

/** @throws RangeError if it is empty or longer than 64 characters */
export function serverIncarnation(value: string): ServerIncarnation {
  if (!isServerIncarnation(value)) {
    throw new RangeError(`server incarnation "${value}" must have 1 to ${incarnationLimit} characters`);
  }
  return value;
}

/** @throws RangeError if it is empty or longer than 64 characters */
export function viewServiceIncarnation(value: string): ViewServiceIncarnation {
  if (!isViewServiceIncarnation(value)) {
    throw new RangeError(`view service incarnation "${value}" must have 1 to ${incarnationLimit} characters`);
  }
  return value;
}
