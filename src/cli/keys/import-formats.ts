/**
 * Reads the entries of `synod export`, `etcdctl get -w json` and `consul kv export`. All three have the fields `key` and `value`, but
 * encode them differently, so the other fields decide the format. Nothing is guessed from the look of a value.
 */
import { z } from 'zod';
import { isRecord } from '../../client/checks.js';
import { JsonError, jsonLimits, JsonParser, type JsonNode } from '../../runtime/json-parser.js';
import type { LinePart } from '../../runtime/text.js';
import { checked } from './input-schema.js';

export interface FormatFlags {
  readonly leasedKeys?: 'skip' | 'permanent';
  readonly dropConsulFlags?: boolean;
}

/** Where an entry is in the input. A dump of etcd is one line, so its entries are counted. */
export interface Place {
  readonly unit: 'line' | 'entry';
  readonly number: number;
}

export interface InputEntry {
  readonly key: Buffer;
  readonly value: Buffer;
  readonly place: Place;
}

/** Begins each entry in the one line of a dump or an array. No string of JSON can contain it, because of its quotes. */
export const entryStart = '{"key":';

export const expectedFormats =
  'expected the unchanged output of `synod export`, `etcdctl get -w json` or `consul kv export`';

/** A user who removed the fields of another program would store its base64 as text. */
const otherFields = {
  error: (issue: z.core.$ZodRawIssue): string | undefined =>
    issue.code === 'unrecognized_keys'
      ? `unknown field ${JSON.stringify(issue.keys[0])}; ${expectedFormats}`
      : undefined,
};

const emptyKey = 'a key has at least 1 byte';
const TextKey = z.string().min(1, emptyKey);
const Base64Key = z.base64().min(1, emptyKey);

const SynodEntry = z.strictObject(
  {
    key: TextKey.optional(),
    keyBase64: Base64Key.optional(),
    value: z.string().optional(),
    base64: z.base64().optional(),
    lease: z.string().optional(),
  },
  otherFields,
);

/** etcd omits fields that are 0 or empty, and its gateway writes numbers as strings. */
const EtcdNumber = z.union([z.number(), z.string()]).optional();
const EtcdEntry = z.strictObject(
  {
    key: Base64Key,
    value: z.base64().optional(),
    create_revision: EtcdNumber,
    mod_revision: EtcdNumber,
    version: EtcdNumber,
    lease: EtcdNumber,
  },
  otherFields,
);
const EtcdDump = z.strictObject(
  {
    header: z.unknown().optional(),
    kvs: z.tuple([]).optional(),
    count: EtcdNumber,
    more: z.literal(false, 'the dump lacks keys; run etcdctl without --limit').optional(),
  },
  otherFields,
);

const ConsulEntry = z.strictObject(
  {
    key: TextKey,
    flags: z.number(),
    value: z.base64(),
    namespace: z.string().optional(),
    partition: z.string().optional(),
  },
  otherFields,
);

/** The holder of such a key renews a lease of the other cluster, so it would never delete the copy. */
const leasedKey =
  'the key had a lease, as a lock has, and would never expire; add --leased-keys skip, or --leased-keys permanent';
const withoutValues =
  'no key so far has a value, as after `etcdctl get --keys-only`; if they are all empty, add "value":"" to the first';
const withheldLimit = 100_000;
const withheldLimitBytes = jsonLimits.length;

const decoded = (base64: string): Buffer => Buffer.from(base64, 'base64');

/** Turns the lines of an input into entries. */
export class EntryReader {
  readonly #parser = new JsonParser(jsonLimits, true, 'kvs');
  #etcdCount = 0;
  /** The entries of a dump of etcd wait here until one has a value, because a list of keys alone would empty all values. */
  #withheld: InputEntry[] | undefined = [];
  #withheldBytes = 0;
  #line = 0;
  /** The partition and the namespace of the entries of Consul so far. */
  #consulScope: string | undefined;

  constructor(private readonly flags: FormatFlags) {}

  /** The line that is being read. */
  get line(): number {
    return this.#parser.line;
  }

  /** Yields the entries that the next part of the input completes. @throws JsonError */
  *push({ text, endsLine }: LinePart): Generator<InputEntry> {
    for (const node of this.#parser.push(text, endsLine)) {
      this.#line = node.line;
      const has = (field: string): boolean => isRecord(node.value) && field in node.value;
      // A filter such as `jq .kvs` leaves the entries without their dump.
      if (node.isInField || has('mod_revision') || has('create_revision')) yield* this.#ofEtcd(node);
      else if (has('header') || has('kvs')) {
        checked(EtcdDump, node);
        this.#endDump();
      } else if (has('flags')) yield this.#ofConsul(node);
      else if (has('error')) throw this.#error('the export has failed at this line; export again');
      else yield* this.#ofSynod(node);
    }
  }

  /** @throws JsonError */
  end(): void {
    try {
      this.#parser.end();
    } catch (error) {
      if (!(error instanceof JsonError)) throw error;
      throw new JsonError(error.line, [], `${error.problem}, so it was cut short; export again`);
    }
    this.#endDump();
  }

  *#ofSynod(node: JsonNode): Generator<InputEntry> {
    const fields = checked(SynodEntry, node);
    if (fields.lease !== undefined && this.#skipsLeased()) return;
    const bytesOf = (textField: keyof typeof fields, base64Field: keyof typeof fields): Buffer => {
      const text = fields[textField];
      const base64 = fields[base64Field];
      if (text !== undefined && base64 === undefined) return Buffer.from(text);
      if (base64 !== undefined && text === undefined) return decoded(base64);
      throw this.#error(`expected exactly one of "${textField}" and "${base64Field}"`);
    };
    const place: Place = { unit: 'line', number: node.line };
    yield { key: bytesOf('key', 'keyBase64'), value: bytesOf('value', 'base64'), place };
  }

  *#ofEtcd(node: JsonNode): Generator<InputEntry> {
    this.#etcdCount += 1;
    const place: Place = { unit: 'entry', number: this.#etcdCount };
    const path = ['kvs', place.number - 1];
    const { key, value, lease = 0 } = checked(EtcdEntry, node, path);
    if (value !== undefined) {
      yield* this.#withheld ?? [];
      this.#withheld = undefined;
    }
    if (Number(lease) !== 0 && this.#skipsLeased(path)) return;
    const entry = { key: decoded(key), value: decoded(value ?? ''), place };
    if (this.#withheld === undefined) yield entry;
    else this.#withhold(entry, this.#withheld);
  }

  #withhold(entry: InputEntry, withheld: InputEntry[]): void {
    withheld.push(entry);
    this.#withheldBytes += entry.key.length;
    if (withheld.length > withheldLimit || this.#withheldBytes > withheldLimitBytes)
      throw this.#error(withoutValues);
  }

  #endDump(): void {
    if (this.#withheld !== undefined && this.#withheld.length > 0) throw this.#error(withoutValues);
    this.#withheld = [];
    this.#withheldBytes = 0;
  }

  #ofConsul(node: JsonNode): InputEntry {
    const { key, flags, value, partition, namespace } = checked(ConsulEntry, node);
    if (flags !== 0 && !this.flags.dropConsulFlags)
      throw this.#error('the key has flags, which Synod cannot store; add --drop-consul-flags');
    const scope = `${partition ?? 'default'}/${namespace ?? 'default'}`;
    this.#consulScope ??= scope;
    if (scope !== this.#consulScope)
      throw this.#error(
        'keys of several namespaces or partitions could overwrite each other; export only one',
      );
    return { key: Buffer.from(key), value: decoded(value), place: { unit: 'line', number: node.line } };
  }

  /** @throws JsonError unless the flags say what to do with a key that had a lease */
  #skipsLeased(path: readonly PropertyKey[] = []): boolean {
    if (this.flags.leasedKeys === undefined) throw new JsonError(this.#line, path, leasedKey);
    return this.flags.leasedKeys === 'skip';
  }

  #error(cause: string): JsonError {
    return new JsonError(this.#line, [], cause);
  }
}
