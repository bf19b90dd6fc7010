/** Readable descriptions of error texts of gRPC and Node.js. */
const callErrors: readonly (readonly [RegExp, string])[] = [
  [/ECONNREFUSED/, 'connection refused'],
  [/ENOTFOUND|EAI_AGAIN|Name resolution failed/, 'host name not found'],
  [/ENOENT/, 'no such socket'],
  [/EACCES|EPERM/, 'permission denied'],
  [/EHOSTUNREACH|ENETUNREACH/, 'no route to host'],
  [/ECONNRESET|EPIPE|Connection dropped/, 'connection reset'],
  [/Deadline exceeded|DEADLINE_EXCEEDED|^no response within/, 'no response in time'],
];

/** Describes the error of a failed call in one line. */
export function describeCallError(problem: string): string {
  const known = callErrors.find(([pattern]) => pattern.test(problem));
  return known?.[1] ?? problem.replaceAll(/\s+/g, ' ').trim();
}
