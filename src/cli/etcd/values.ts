// The values of etcd's settings, in the forms that Go's flags and YAML 1.1 accept. All functions throw `RangeError`.

import { durationMsOf } from '../../runtime/duration.js';

export function parseSwitch(text: string): boolean {
  if (/^(true|t|1|yes|y|on)$/i.test(text)) return true;
  if (/^(false|f|0|no|n|off)$/i.test(text)) return false;
  throw new RangeError('Expected true or false');
}

/** Returns NaN for other texts. Accepts `1_000`, `0x10` and the octal `010`. Helm writes large numbers as `8.589934592e+09`. */
export function numberOf(text: string): number {
  const [, sign, digits] = /^([+-]?)(\.?\d.*)$/.exec(text.replaceAll('_', '')) ?? [];
  const size = Number(digits?.replace(/^0(?=[0-7]+$)/, '0o'));
  return sign === '-' && size !== 0 ? -size : size;
}

export function parseWhole(text: string): number {
  const value = numberOf(text);
  if (Number.isInteger(value)) return value;
  throw new RangeError('Expected a whole number');
}

/** Returns milliseconds, which can be negative. Go accepts both the micro sign and the Greek letter. */
export function parseDuration(text: string): number {
  const sizeMs = durationMsOf(text.replace(/^[+-]/, '').replaceAll('\u03bc', '\u00b5'));
  return text.startsWith('-') ? -sizeMs : sizeMs;
}
