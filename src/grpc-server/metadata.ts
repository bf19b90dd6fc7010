import type { CallStatus, MetadataEntry, RequestMetadata } from './call.js';
import type { HeaderField } from './hpack.js';

const isBinary = (name: string): boolean => name.endsWith('-bin');

/** Base64 with or without padding, as gRPC allows both. */
const base64 = /^[A-Za-z0-9+/]*={0,2}$/;

export class ReceivedMetadata implements RequestMetadata {
  constructor(
    readonly fields: readonly HeaderField[],
    readonly authority = '',
  ) {}

  get(name: string): string | undefined {
    const value = this.find(name);
    return value === undefined || isBinary(name) ? undefined : value;
  }

  getBinary(name: string): Buffer | undefined {
    // Clients may join the values of repeated entries by commas.
    const value = this.find(name)?.split(',')[0]?.trim();
    return value !== undefined && isBinary(name) && base64.test(value)
      ? Buffer.from(value, 'base64')
      : undefined;
  }

  private find(name: string): string | undefined {
    for (const field of this.fields) if (field.name === name) return field.value;
    return undefined;
  }
}

/** The fields of metadata to send. In text values, characters that HTTP/2 does not allow become question marks, and outer spaces are removed. */
export const toFields = (metadata: readonly MetadataEntry[]): readonly HeaderField[] =>
  metadata.map(([name, value]) => ({
    name,
    value:
      typeof value === 'string'
        ? value.replaceAll(/[^\x20-\x7e]/gu, '?').trim()
        : Buffer.from(value.buffer, value.byteOffset, value.length).toString('base64'),
  }));

/** Percent-encodes UTF-8, with only printable ASCII left as it is. */
const percentEncoded = (message: string): string =>
  /^[\x20-\x24\x26-\x7e]*$/.test(message)
    ? message
    : Array.from(Buffer.from(message, 'utf8'), (byte) =>
        byte >= 0x20 && byte <= 0x7e && byte !== 0x25
          ? String.fromCharCode(byte)
          : `%${byte.toString(16).toUpperCase().padStart(2, '0')}`,
      ).join('');

/** A field must not begin or end with a space (RFC 9113, section 8.2.1), and clients drop one that does. */
export const encodeStatusMessage = (message: string): string =>
  percentEncoded(message).replaceAll(/^ | $/g, '%20');

/** The trailers that end a call. */
export const statusFields = ({ code, message, metadata }: CallStatus): readonly HeaderField[] => [
  { name: 'grpc-status', value: String(code) },
  ...(message === undefined || message === ''
    ? []
    : [{ name: 'grpc-message', value: encodeStatusMessage(message) }]),
  ...(metadata === undefined ? [] : toFields(metadata)),
];

const unitMs: Readonly<Record<string, number>> = {
  H: 3_600_000,
  M: 60_000,
  S: 1000,
  m: 1,
  u: 1e-3,
  n: 1e-6,
};

/** Decodes `grpc-timeout`, for example `100m`. Returns undefined if it is not valid. */
export function parseTimeout(value: string): number | undefined {
  const factor = /^\d{1,8}[HMSmun]$/.test(value) ? unitMs[value.slice(-1)] : undefined;
  return factor === undefined ? undefined : Math.ceil(Number(value.slice(0, -1)) * factor);
}
