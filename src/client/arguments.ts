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
  type Check,
} from './checks.js';
import { contradictionIn, isGiven } from './store/conditions.js';
import type { CallLimits } from './calls/retry-loop.js';
import { warnOfIgnored } from './calls/warning-service.js';

export { bytes, callback, text } from './checks.js';

/** Also accepts digits, because other clients of etcd return such numbers as strings. */
function isInt64(value: unknown): boolean {
  if (typeof value === 'number') return Number.isSafeInteger(value);
  if (typeof value === 'string') return /^(-?\d+|0x[\da-f]+)$/i.test(value) && isInt64(BigInt(value));
  return typeof value === 'bigint' && BigInt.asIntN(64, value) === value;
}

export const integer = satisfying('a whole number', isInt64);
export const leaseId = satisfying('the id of a lease, a decimal string such as lease.id', isInt64);
const leaseOfPut = nullable((value, name) => {
  if (value !== '') leaseId(value, name);
});
const limit: Check = (value, name) => {
  if (value !== Infinity) wholeNumberFrom(0)(value, name);
};
/** Callers without TypeScript also name a lock by the numeric id of what it protects. */
export const lockName = satisfying('a string', (value) =>
  ['string', 'number', 'bigint'].includes(typeof value),
);
export const optionalBytes = optional(bytes);

export const unused = optional((_value, name) => warnOfIgnored(name, 'pass undefined'));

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
export const putOptions = optionsOf({ ...limitFields, leaseId: leaseOfPut });
const readFields = { ...limitFields, revision: integer, serializable: flag };
export const readOptions = optionsOf(readFields);
export const listOptions = optionsOf({
  ...readFields,
  keysOnly: nullable(flag),
  pageSize: integer,
  limit,
  reverse: flag,
});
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

/** Without a prefix, an empty `to` selects the key `from`. With one, it could mean all keys or none. */
const upperBound: Check = (value, name) => {
  bytes(value, name);
  if (value === '' || (isRecord(value) && value['byteLength'] === 0))
    throw invalid(`${name} must not be empty`);
};

const boundedPrefix = { prefix: bytes, from: nullable(bytes), to: nullable(upperBound) };
export const rangeFields = Object.keys(boundedPrefix);

const range = oneOf(
  {
    prefix: objectOf(boundedPrefix),
    from: objectOf({ from: bytes, to: bytes }),
  },
  'a string, { prefix } or { from, to }',
);

export const keys: Check = (value, name) => {
  if (typeof value !== 'string') range(value, name);
};

const binaryKey = nullable(bytes);

const operators: readonly unknown[] = ['=', '!=', '<', '>'];
const operator = optional(satisfying(`one of ${operators.join(' ')}`, (value) => operators.includes(value)));

const compared = { exists: flag, value: bytes, revision: integer, createRevision: integer, version: integer };
const further = Object.fromEntries(
  Object.entries(compared).map(([field, check]) => [field, nullable(check)]),
);
const conditionForm = oneOf(
  Object.fromEntries(
    Object.entries(compared).map(([field, check]) => [
      field,
      objectOf({ key: bytes, binaryKey, operator, ...further, [field]: check }),
    ]),
  ),
);

export const textConditionFields = ['key', 'operator', ...Object.keys(compared)];

export const condition: Check = (value, name) => {
  conditionForm(value, name);
  const problem = isRecord(value) ? contradictionIn(value) : undefined;
  if (problem !== undefined) throw invalid(`${name} is invalid: ${problem}`);
};

const stepForms = {
  put: objectOf({ put: bytes, binaryKey, value: bytes, leaseId: leaseOfPut }),
  delete: objectOf({ delete: keys, binaryKey }),
  get: objectOf({ get: keys, binaryKey }),
};
const stepForm = oneOf(stepForms);

const step: Check = (value, name) => {
  const actions = Object.keys(stepForms).filter((action) => isRecord(value) && isGiven(value[action]));
  if (actions.length > 1) throw invalid(`${name} has ${actions.join(' and ')}; use one step for each`);
  stepForm(value, name);
};

export const transaction = objectOf({
  if: nullable(listOf(condition)),
  then: listOf(step),
  else: nullable(listOf(step)),
});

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
