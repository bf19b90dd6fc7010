import type { HeaderField } from './hpack.js';

/** The fields of a valid request of HTTP/2 (RFC 9113, section 8.3). */
export interface HttpRequest {
  readonly method: string;
  readonly path: string;
  readonly authority: string | undefined;
  /** All fields but pseudo-header fields, in order. */
  readonly fields: readonly HeaderField[];
  /** Undefined without `content-length`. */
  readonly contentLength: number | undefined;
}

const requestPseudoFields: ReadonlySet<string> = new Set([':method', ':scheme', ':authority', ':path']);
const connectionFields: ReadonlySet<string> = new Set([
  'connection',
  'keep-alive',
  'proxy-connection',
  'transfer-encoding',
  'upgrade',
]);

export const isValidValue = (value: string): boolean => !/[\0\r\n]/.test(value);

const isValidField = ({ name, value }: HeaderField): boolean =>
  /^[!#$%&'*+\-.^_`|~0-9a-z]+$/.test(name) &&
  isValidValue(value) &&
  !connectionFields.has(name) &&
  (name !== 'te' || value === 'trailers');

/** Checks the fields of trailers. */
export const areValidTrailers = (fields: readonly HeaderField[]): boolean => fields.every(isValidField);

/** Returns undefined if the fields are no valid request. */
export function parseRequest(fields: readonly HeaderField[]): HttpRequest | undefined {
  const pseudo = new Map<string, string>();
  for (const { name, value } of fields) {
    if (!requestPseudoFields.has(name)) break;
    if (pseudo.has(name)) return undefined;
    pseudo.set(name, value);
  }
  const others = fields.slice(pseudo.size);
  const [method, scheme, path] = [pseudo.get(':method'), pseudo.get(':scheme'), pseudo.get(':path')];
  if (method === undefined || scheme === undefined || !path || !others.every(isValidField)) return undefined;
  const length = others.find(({ name }) => name === 'content-length')?.value;
  if (length !== undefined && !/^\d{1,15}$/.test(length)) return undefined;
  return {
    method,
    path,
    authority: pseudo.get(':authority'),
    fields: others,
    contentLength: length === undefined ? undefined : Number(length),
  };
}
