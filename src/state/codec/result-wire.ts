import { CommandResult } from '../../../gen/synod/kv/v1/result.js';
import { clientId, type Result } from '../operation.js';

type Refusal = Extract<Result, { readonly kind: 'refused' }>['refusal'];

/** Whether a refusal is final for all copies of a command. A session that has ended may have executed an earlier copy. */
const coversAllCopies: Readonly<Record<Refusal, boolean>> = {
  'value-limit': true,
  'not-text': true,
  'request-id-reused': true,
  'no-space': true,
  'not-here': true,
  'response-lost': true,
  'request-expired': false,
  'requests-full': false,
  'sequence-reused': true,
  'replies-full': true,
  'never-issued': false,
  'rights-changed': false,
  postponed: false,
  expired: false,
  'already-acknowledged': false,
};

const isRefusal = (text: string): text is Refusal => Object.hasOwn(coversAllCopies, text);

const kindToWire = (result: Result): CommandResult['kind'] => {
  switch (result.kind) {
    case 'get':
      return { $case: 'get', value: result };
    case 'put':
      return { $case: 'put', value: {} };
    case 'append':
      return { $case: 'append', value: {} };
    case 'put-hash':
      return { $case: 'putHash', value: result };
    case 'session-opened':
      return { $case: 'sessionOpened', value: result };
    case 'session-closed':
      return { $case: 'sessionClosed', value: {} };
    case 'refused':
      return { $case: 'refused', value: result };
    case 'version-raised':
    case 'stored':
    case 'leases-renewed':
    case 'lease-expired':
    case 'limits-set':
    case 'administered':
    case 'sharded':
    case 'registered':
    case 'members-changed':
    case 'members-refused':
      throw new Error(`no server executes a command with the result "${result.kind}" for another`);
  }
};

export const encodeResult = (result: Result): Uint8Array =>
  CommandResult.encode({ kind: kindToWire(result) }).finish();

/** @throws Error if the bytes are not a result */
export function decodeResult(bytes: Uint8Array): Result {
  const { kind } = CommandResult.decode(bytes);
  switch (kind?.$case) {
    case 'get':
      return { kind: 'get', value: kind.value.value, found: kind.value.found };
    case 'put':
    case 'append':
      return { kind: kind.$case };
    case 'putHash':
      return { kind: 'put-hash', previousValue: kind.value.previousValue };
    case 'sessionOpened':
      return { kind: 'session-opened', clientId: clientId(kind.value.clientId) };
    case 'sessionClosed':
      return { kind: 'session-closed' };
    case 'refused': {
      const { refusal, detail } = kind.value;
      if (!isRefusal(refusal)) throw new Error(`the refusal "${refusal}" is unknown`);
      return { kind: 'refused', refusal, detail };
    }
    case undefined:
      throw new Error('the kind of the result is unknown');
  }
}

/** Whether a result is also that of every earlier copy of the command. */
export const coversEarlierCopies = (result: Result): boolean =>
  result.kind !== 'refused' || coversAllCopies[result.refusal];
