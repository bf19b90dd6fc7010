/**
 * Node.js makes a pipe non-blocking for all processes that share it, and their writes then fail if the reader is slow. Not using
 * `process.stderr` is not enough, because Node.js opens it as it loads modules such as `node:util`, and whenever a socket closes.
 *
 * This replaces both streams by ones that write on another thread, where a slow reader holds up no timer. It must be called before the
 * program is loaded.
 */
export function keepOutputBlocking(): void {
  const { createWriteStream } = process.getBuiltinModule('node:fs');
  const { isatty } = process.getBuiltinModule('node:tty');
  for (const [name, fd] of Object.entries({ stdout: 1, stderr: 2 })) {
    if (isatty(fd)) continue;
    Object.defineProperty(process, name, { value: createWriteStream('', { fd, autoClose: false }) });
  }
}
