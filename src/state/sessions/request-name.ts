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

export function startTextIn(name: string): string | undefined {
  const end = name.indexOf(separator);
  return end < 0 ? undefined : name.slice(end + 1);
}

export function startIn(name: string): number | undefined {
  const text = startTextIn(name);
  return text === undefined ? undefined : Number(text);
}
