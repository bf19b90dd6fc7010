// Reads etcd's configuration file. What etcd ignores in it must not keep a member from starting.

import { readFile } from 'node:fs/promises';
import { parseAllDocuments } from 'yaml';
import { z } from 'zod';
import { describeSystemError } from '../../runtime/errors.js';
import { decodeText, notUnicode } from '../../runtime/text.js';
import { wrongUsage } from '../errors.js';
import { isKnown, isReadOutsideSections } from './flag-table.js';
import { numberOf } from './values.js';

/** A sequence of the file stays a list, because an item can contain a comma. */
export type Given = string | readonly string[];

const section = z.record(z.string(), z.unknown());
const given = z.union([z.string(), z.array(z.string())]);

/** Lists the values by their paths, such as `a.b`. The case of a key does not matter, and of two such keys the later in sorted order counts. */
function flattened(content: unknown, path = ''): [path: string, value: unknown][] {
  if (content === null) return [];
  const { data } = section.safeParse(content);
  if (data === undefined) return [[path, content]];
  return Object.keys(data)
    .sort()
    .flatMap((key) => flattened(data[key], `${path}${path && '.'}${key.toLowerCase()}`));
}

/** The flag for a path in the file. */
function flagAt(path: string): string {
  // etcd has no key for a revocation list, but accepts the name of its field in Go.
  const [, side, key] =
    /^(client|peer)-transport-security\.(.+)$/.exec(
      path.replace(/tlsinfo\.crlfile$/, '-transport-security.crl-file'),
    ) ?? [];
  if (key === undefined) return path.replace(/^discovery-config\./, 'discovery-');
  if (key.startsWith('allowed-')) return `${side}-cert-${key}`;
  return side === 'peer' || key === 'crl-file' ? `${side}-${key}` : key;
}

/** In the file, a duration is a number of nanoseconds. */
function withUnit(name: string, value: Given): Given {
  if (typeof value !== 'string' || !/(notify-interval|keepalive-(interval|timeout))$/.test(name))
    return value;
  return Number.isNaN(numberOf(value)) ? value : `${numberOf(value)}ns`;
}

/** As in etcd, only the first document counts, and the last of equal keys. @throws CommandFailure */
async function contentOf(path: string): Promise<unknown> {
  try {
    const text = decodeText(await readFile(path));
    // After a failed copy, the defaults would serve an empty store in place of the member's.
    if (text.trim() === '')
      throw new SyntaxError('the file is empty; omit --config-file to use the defaults');
    const [document] = parseAllDocuments(text, {
      // Every value stays text, so that a name such as 007 is not changed.
      schema: 'failsafe',
      customTags: ['null'],
      merge: true,
      uniqueKeys: false,
      strict: false,
      logLevel: 'error',
    });
    const [error] = document?.errors ?? [];
    // etcd accepts a quoted value whose next line begins at the margin.
    if (error?.code === 'MISSING_CHAR')
      throw new SyntaxError(
        `${error.message.split('\n')[0]} if a value continues on another line, indent that line`,
      );
    if (error !== undefined) throw error;
    return document?.toJS() ?? {};
  } catch (error) {
    throw wrongUsage(`${path}: ${describeSystemError(error).split('\n')[0]}`);
  }
}

/** Returns the values by the names of their flags, and the keys that are no settings. @throws CommandFailure */
export async function readConfigFile(path: string): Promise<[values: Map<string, Given>, unknown: string[]]> {
  const content = await contentOf(path);
  const malformed = 'expected settings of the form "name: value"';
  if (!section.safeParse(content).success) throw wrongUsage(`${path}: ${malformed}`);
  const entries = flattened(content)
    .filter(([key, value]) => given.safeParse(value).data?.toString() !== '' || key === 'auth-token')
    // etcd reads the settings of TLS only from their sections, so a key of the same name outside must not override them.
    .sort(([one], [other]) => Number(one.includes('.')) - Number(other.includes('.')));
  const values = new Map<string, Given>();
  const unknown: string[] = [];
  for (const [key, written] of entries) {
    const name = flagAt(key);
    if (name === 'client-cert-allowed-cn')
      throw wrongUsage(`${path}: allowed-cn is not supported for clients; enable authentication instead`);
    if (!isKnown(name) || (name === key && !isReadOutsideSections(name))) {
      unknown.push(name);
      continue;
    }
    const { data: value } = given.safeParse(written);
    if (value === undefined) throw wrongUsage(`${path}: ${key}: ${malformed}`);
    if (!String(value).isWellFormed()) throw wrongUsage(`${path}: ${name}: ${notUnicode}`);
    values.set(name, withUnit(name, value));
  }
  return [values, unknown];
}
