// Messages end up in logs and bug reports, so they must not repeat a secret that was given in the wrong place.
import { getSystemErrorMap } from 'node:util';

/** Why a file cannot be read. The message of Node.js repeats the path, and a user may have given the secret itself as the path. */
export function readProblem(error: unknown): string {
  const errno = error instanceof Error && 'errno' in error ? error.errno : undefined;
  const known = typeof errno === 'number' ? getSystemErrorMap().get(errno) : undefined;
  return `${known?.join(': ') ?? 'invalid path'}; expected the path of a file`;
}

/** Masks the password of `user:password@host`, with or without a scheme. */
export function withoutPassword(url: string): string {
  const start = url.search(/:(?!\/\/)/);
  const end = url.lastIndexOf('@');
  return start >= 0 && start < end ? `${url.slice(0, start)}:***${url.slice(end)}` : url;
}

/** Masks the secrets that can be recognized in a message that quotes its input: private keys in PEM, and passwords in URLs. */
export const withoutSecrets = (message: string): string =>
  message
    .replaceAll(/KEY-----[\w\s+/=\\]+/g, 'KEY-----***')
    .replaceAll(/\S+/g, (word) =>
      word.includes('://') || /:\d/.test(word.slice(word.lastIndexOf('@'))) ? withoutPassword(word) : word,
    );
