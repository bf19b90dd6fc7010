/**
 * Building blocks for the checks of arguments, because callers without TypeScript can pass anything. A wrong value is an error that
 * names the argument. So is an unknown field, because a call without its misspelt condition or bound would change more than was asked.
 */
import { types } from 'node:util';
import { ClerkError } from './errors.js';

/** @throws ClerkError of the kind `invalid` */
export type Check = (value: unknown, name: string) => void;

type Fields = Readonly<Record<string, Check>>;

export const invalid = (message: string): ClerkError =>
  new ClerkError({ kind: 'invalid', message, outcome: 'not-executed', failures: [] });

/** Never returns the value itself, which can be a secret. */
function typeOf(value: unknown): string {
  if (value === null) return 'null';
  if (Number.isNaN(value)) return 'NaN';
  return Array.isArray(value) ? 'array' : typeof value;
}

const mismatch = (value: unknown, name: string, expected: string): ClerkError =>
  invalid(`${name} must be ${expected} (received ${typeOf(value)})`);

export const isRecord = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

/** @param expected completes "NAME must be" */
export const satisfying =
  (expected: string, isValid: (value: unknown) => boolean): Check =>
  (value, name) => {
    if (!isValid(value)) throw mismatch(value, name, expected);
  };

export const text = satisfying('a string', (value) => typeof value === 'string');
export const flag = satisfying(
  'true or false',
  (value) => typeof value === 'boolean' || value === 0 || value === 1,
);
export const callback = satisfying('a function', (value) => typeof value === 'function');

/** Avoids `instanceof`, which fails for arrays from another context, as in Jest. */
export const bytes = satisfying(
  'a string or a Uint8Array',
  (value) => typeof value === 'string' || types.isUint8Array(value) || types.isAnyArrayBuffer(value),
);

export const wholeNumberFrom = (least: number): Check =>
  satisfying(
    `a whole number from ${least}`,
    (value) => Number.isSafeInteger(value) && Number(value) >= least,
  );

export const optional =
  (check: Check): Check =>
  (value, name) => {
    if (value !== undefined) check(value, name);
  };

/** For fields in which `null` also means that there is no value. */
export const nullable =
  (check: Check): Check =>
  (value, name) => {
    if (value !== undefined && value !== null) check(value, name);
  };

export const listOf =
  (check: Check): Check =>
  (value, name) => {
    if (!Array.isArray(value)) throw mismatch(value, name, 'an array');
    for (const [index, item] of value.entries()) check(item, `${name}[${index}]`);
  };

/** Returns the fields that an object may have beside those that are checked. */
export type OtherFields = (value: Readonly<Record<string, unknown>>) => readonly string[];

export function objectOf(fields: Fields, otherFields?: OtherFields): Check {
  const entries = Object.entries(fields);
  const known = Object.keys(fields).join(', ');
  return (value, name) => {
    if (!isRecord(value)) throw mismatch(value, name, 'an object');
    for (const field of Object.keys(value)) {
      if (!Object.hasOwn(fields, field) && otherFields?.(value).includes(field) !== true)
        throw invalid(`${name}.${field} is unknown; the known fields are ${known}`);
    }
    for (const [field, check] of entries) check(value[field], `${name}.${field}`);
  };
}

/** An object that may be left out, as may each of its fields. */
export function optionsOf(fields: Fields, otherFields?: OtherFields): Check {
  const entries = Object.entries(fields).map(([field, check]): [string, Check] => [field, optional(check)]);
  const check = objectOf(Object.fromEntries(entries), otherFields);
  const expected = `an object with any of ${Object.keys(fields).join(', ')}`;
  return optional((value, name) => {
    // A signal has no fields of its own, and would pass for empty options.
    if (!isRecord(value) || 'addEventListener' in value) throw mismatch(value, name, expected);
    check(value, name);
  });
}

/** For fields whose absence widens a call. They may be left out, but a missing value is more likely a mistake. */
export const withValuesIn =
  (fields: readonly string[], check: Check): Check =>
  (value, name) => {
    check(value, name);
    if (!isRecord(value)) return;
    const empty = fields.find((field) => field in value && (value[field] ?? undefined) === undefined);
    if (empty !== undefined)
      throw invalid(`${name}.${empty} is ${typeOf(value[empty])}; give it a value, or leave it out`);
  };

/** An object with one of several forms. The first field of `forms` that the object has selects its check. */
export function oneOf(
  forms: Fields,
  expected = `an object with one of ${Object.keys(forms).join(', ')}`,
): Check {
  const entries = Object.entries(forms);
  return (value, name) => {
    const [, check] = entries.find(([field]) => isRecord(value) && field in value) ?? [];
    if (check === undefined) throw mismatch(value, name, expected);
    check(value, name);
  };
}
