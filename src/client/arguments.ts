/** The forms of the arguments that the methods of a clerk accept. */
import {
  bytes,
  flag,
  invalid,
  isRecord,
  listOf,
  nullable,
  objectOf,
  oneOf,
  optional,
  optionsOf,
  satisfying,
  text,
  wholeNumberFrom,
  withValuesIn,
  type Check,
  type OtherFields,
} from './checks.js';
import { contradictionIn, isGiven } from './store/conditions.js';
import type { CallLimits } from './calls/retry-loop.js';

export { bytes, callback, text } from './checks.js';

/** Also accepts digits, because other clients of etcd return such numbers as strings. */
function isInt64(value: unknown): boolean {
  if (typeof value === 'number') return Number.isSafeInteger(value);
  if (typeof value === 'string') return /^(-?\d+|0x[\da-f]+)$/i.test(value) && isInt64(BigInt(value));
  return typeof value === 'bigint' && BigInt.asIntN(64, value) === value;
}

export const integer = satisfying('a whole number', isInt64);
export const leaseId = satisfying('the id of a lease, a decimal string such as lease.id', isInt64);
const leaseOfPut = nullable(leaseId);

/** An undefined id would make a key that outlives its owner. An entry without a lease does not have the field. */
const withDefinedLease =
  (check: Check): Check =>
  (value, name) => {
    check(value, name);
    if (isRecord(value) && 'leaseId' in value && value['leaseId'] === undefined)
      throw invalid(
        `${name}.leaseId is undefined; pass the result of leases.grant(), the id of a lease(), or null for a permanent key`,
      );
  };

const limit: Check = (value, name) => {
  if (value !== Infinity) wholeNumberFrom(0)(value, name);
};
/** Callers without TypeScript also name a lock by the numeric id of what it protects. */
export const lockName = satisfying('a string', (value) =>
  ['string', 'number', 'bigint'].includes(typeof value),
);
export const optionalBytes = optional(bytes);

/** The fields of an entry, of a deletion and of the result of a transaction. The first three identify each. */
const resultForms = [
  ['bytes', 'createRevision', 'version', 'key', 'binaryKey', 'leaseId', 'revision'],
  ['kind', 'key', 'revision', 'binaryKey', 'previous'],
  ['succeeded', 'results', 'revision'],
];

/** A result of the clerk, or a copy with further fields, is a valid argument wherever its key, lease or revision has a meaning. */
const ofResult: OtherFields = (value) =>
  resultForms.find((fields) => fields.slice(0, 3).every((field) => field in value)) ?? [];

export const signal = satisfying(
  'an AbortSignal',
  (value) => isRecord(value) && typeof value['addEventListener'] === 'function',
);

/** A time that is computed from a deadline can be negative. */
const timeoutMs = satisfying(
  'a number of milliseconds',
  (value) => typeof value === 'number' && !Number.isNaN(value),
);

export const limitFields = { timeoutMs, signal };
export const limits = optionsOf(limitFields);
export const putOptions = withDefinedLease(optionsOf({ ...limitFields, leaseId: leaseOfPut }, ofResult));
const readFields = { ...limitFields, revision: integer, serializable: flag };
export const readOptions = optionsOf(readFields, ofResult);
export const listOptions = optionsOf(
  {
    ...readFields,
    keysOnly: nullable(flag),
    pageSize: integer,
    limit,
    reverse: flag,
  },
  ofResult,
);
export const signalOptions = optionsOf({ signal });
export const keyList = listOf(text);
export const prefix = satisfying(
  'a string of valid Unicode',
  (value) => typeof value === 'string' && value.isWellFormed(),
);
export const watchOptions = optionsOf({ signal, fromRevision: integer });
const electFields = { timeoutMs, signal: nullable(signal), ttlSeconds: integer };
export const electOptions = nullable(optionsOf(electFields));
export const lockOptions = optionsOf({ ...electFields, value: bytes });

const isEmpty = (value: unknown): boolean => value === '' || (isRecord(value) && value['byteLength'] === 0);

/** An empty `to` could mean all keys, none, or as in etcd the key `from`. */
const upperBound: Check = (value, name) => {
  bytes(value, name);
  if (isEmpty(value)) throw invalid(`${name} must not be empty`);
};

const boundedPrefix = { prefix: bytes, from: nullable(bytes), to: nullable(upperBound) };
export const rangeFields = Object.keys(boundedPrefix);

const rangeForm = oneOf(
  {
    prefix: objectOf(boundedPrefix),
    from: objectOf({ from: bytes, to: upperBound }),
  },
  'a string, { prefix } or { from, to }',
);

/** A read may have an undefined `from`, because a program that reads in pages begins with that. */
const readRange = withValuesIn(['to'], rangeForm);
const deletedRange = withValuesIn(['from', 'to'], rangeForm);

export const keys: Check = (value, name) => {
  if (typeof value !== 'string') readRange(value, name);
};

/** An empty prefix is usually a variable that was not set. */
export const deletedKeys: Check = (value, name) => {
  if (typeof value !== 'string') deletedRange(value, name);
  if (isRecord(value) && isEmpty(value['prefix']))
    throw invalid(`${name}.prefix must not be empty; to delete all keys, pass { from: '', to: '\\0' }`);
};

const binaryKey = nullable(bytes);

const operators: readonly unknown[] = ['=', '!=', '<', '>'];
const operator = optional(satisfying(`one of ${operators.join(' ')}`, (value) => operators.includes(value)));

const compared = { exists: flag, value: bytes, revision: integer, createRevision: integer, version: integer };
const further = Object.fromEntries(
  Object.entries(compared).map(([field, check]) => [field, nullable(check)]),
);
const conditionForm = withValuesIn(
  Object.keys(compared),
  oneOf(
    Object.fromEntries(
      Object.entries(compared).map(([field, check]) => [
        field,
        objectOf({ key: bytes, binaryKey, operator, ...further, [field]: check }, ofResult),
      ]),
    ),
  ),
);

export const textConditionFields = ['key', 'operator', ...Object.keys(compared)];

export const condition: Check = (value, name) => {
  conditionForm(value, name);
  const problem = isRecord(value) ? contradictionIn(value) : undefined;
  if (problem !== undefined) throw invalid(`${name} is invalid: ${problem}`);
};

const ifLeased = optional(satisfying('"keep" or "fail"', (value) => value === 'keep' || value === 'fail'));
const stepForms = {
  put: withDefinedLease(
    objectOf({ put: bytes, binaryKey, value: bytes, leaseId: leaseOfPut, ifLeased }, ofResult),
  ),
  delete: objectOf({ delete: deletedKeys, binaryKey }, ofResult),
  get: objectOf({ get: keys, binaryKey }, ofResult),
};
const stepForm = oneOf(stepForms);

const step: Check = (value, name) => {
  const actions = Object.keys(stepForms).filter((action) => isRecord(value) && isGiven(value[action]));
  if (actions.length > 1) throw invalid(`${name} has ${actions.join(' and ')}; use one step for each`);
  stepForm(value, name);
};

export const transaction = withValuesIn(
  ['if'],
  objectOf({
    if: nullable(listOf(condition)),
    then: listOf(step),
    else: nullable(listOf(step)),
  }),
);

/** Returns a call that checks its argument and its limits first. */
export const before =
  <Request, Reply>(
    call: (request: Request, limits?: CallLimits) => Promise<Reply>,
    check: Check,
    name: string,
  ): typeof call =>
  async (request, given) => {
    check(request, name);
    limits(given, 'limits');
    return call(request, given);
  };
