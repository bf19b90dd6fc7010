import { keyLimitBytes, requestIdLimitBytes, valueLimitBytes } from './limits.js';
import type { LeaseId } from './mvcc/version.js';
import { idIn } from './sessions/request-name.js';
import type { Operation, Session } from './operation.js';

const checkText = (name: string, text: string, limitBytes: number): string | undefined => {
  if (!text.isWellFormed()) return `the ${name} is not valid UTF-8`;
  const bytes = Buffer.byteLength(text, 'utf8');
  return bytes > limitBytes ? `the ${name} has ${bytes} bytes; the limit is ${limitBytes}` : undefined;
};

/** Describes an invalid key or value, else undefined. Used by clients and servers. */
export function operationProblem(operation: Operation): string | undefined {
  if (operation.key === '') return 'the key is empty; a key has at least 1 byte';
  const keyProblem = checkText('key', operation.key, keyLimitBytes);
  if (keyProblem !== undefined || operation.kind === 'get') return keyProblem;
  return checkText('value', operation.value, valueLimitBytes);
}

export const badRequestId = `a request id has up to ${requestIdLimitBytes} printable ASCII characters`;

/** An id has up to `requestIdLimitBytes`. A time in seconds has fewer digits, and one in microseconds more. */
const validName = /^[ -~]{1,128}(?:\t[1-9]\d{11,13})?$/;

/** Describes an invalid request id, or an invalid start after it, else undefined. */
export function requestIdProblem(name = ''): string | undefined {
  if (name === '' || validName.test(name)) return undefined;
  const id = idIn(name);
  if (id === '') return 'the metadata synod-request-id is missing';
  return validName.test(id)
    ? 'the metadata synod-request-start must be in whole milliseconds since 1970'
    : badRequestId;
}

/** Describes a sequence outside the window (R8), else undefined. */
export function sessionProblem(
  session: Omit<Session, 'clientId'>,
  sequenceWindow: number,
): string | undefined {
  const { sequence, acknowledgedThrough } = session;
  const highest = acknowledgedThrough + sequenceWindow;
  return sequence > acknowledgedThrough && sequence <= highest
    ? undefined
    : `sequence ${sequence} is outside ${acknowledgedThrough + 1} to ${highest}, the ${sequenceWindow} above acknowledged_through`;
}

export const leaseProblem = (id: LeaseId): string | undefined =>
  id === '0' ? 'the number 0 stands for no lease' : undefined;
