import { types } from 'node:util';
import type { ClientCredentials } from '../rpc/client-channel.js';
import { errorMessage } from '../runtime/errors.js';
import { limitFields } from './arguments.js';
import { callback, listOf, nullable, objectOf, optional, satisfying, text } from './checks.js';

/** Addresses of the cluster: `HOST:PORT`, `[V6]:PORT`, `unix:/PATH`, or a URL with `http` or `https`. */
export type ClerkTarget =
  | {
      /**
       * Addresses of replicas of one cluster. The clerk starts with the first and tries the others in turn. It finds the other members by
       * itself, so one replica that runs is enough.
       */
      readonly endpoints: readonly string[];
      readonly viewService?: never;
    }
  | {
      /** Address of the view service, for the engine `primary-backup`. */
      readonly viewService: string;
      readonly endpoints?: never;
    };

export type ClerkOptions = ClerkTarget &
  ClientCredentials & {
    /** Timeout of one attempt at one replica, in milliseconds. Default: 1,000. */
    readonly attemptTimeoutMs?: number;
    /** Timeout of a call that has none of its own, in milliseconds. Default: 60,000. Infinity: no limit. */
    readonly timeoutMs?: number;
    /**
     * Returns the W3C `traceparent` of the present span, so that replicas add their spans to its trace. Called for each attempt, in the
     * asynchronous context of the caller. Must not throw.
     */
    readonly traceparent?: () => string | undefined;
  };

const pem = satisfying(
  'a path or PEM text',
  (value) => typeof value === 'string' || value instanceof URL || types.isUint8Array(value),
);

const clerkOptions = objectOf({
  endpoints: optional(listOf(text)),
  viewService: optional(text),
  attemptTimeoutMs: optional(satisfying('a number above 0', (value) => Number(value) > 0)),
  timeoutMs: optional(limitFields.timeoutMs),
  traceparent: optional(callback),
  token: nullable(text),
  user: optional(text),
  password: optional(text),
  tls: optional(objectOf({ ca: pem, cert: optional(pem), key: optional(pem) })),
});

/** @throws RangeError that names the option */
export function checkClerkOptions(options: ClerkOptions): void {
  try {
    clerkOptions(options, 'options');
  } catch (error) {
    throw new RangeError(errorMessage(error), { cause: error });
  }
}
