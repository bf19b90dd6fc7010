/**
 * Within the cluster, one text names a write: the request id of its client, and a tab and the start of the call if the client has
 * stated one. Only the id identifies the write.
 */

const separator = '\t';

/** @param start in decimal milliseconds since 1970 */
export const requestName = (id: string, start: string | number | undefined): string =>
  start === undefined ? id : `${id}${separator}${start}`;

export const hasStart = (name: string | undefined): boolean => name?.includes(separator) === true;

export function idIn(name: string): string {
  const end = name.indexOf(separator);
  return end < 0 ? name : name.slice(0, end);
}

/** Returns NaN unless the start has only digits. */
export function startIn(name: string): number | undefined {
  const end = name.indexOf(separator);
  if (end < 0) return undefined;
  // `Number` takes several times as long for a text above 2^31, and accepts other forms.
  let startMs = 0;
  for (let index = end + 1; index < name.length; index += 1) {
    const digit = name.charCodeAt(index) - 48;
    startMs = digit >= 0 && digit <= 9 ? 10 * startMs + digit : NaN;
  }
  return startMs;
}
