/**
 * Node.js makes a pipe non-blocking for all processes that share it, and their writes then fail if the reader is slow. Not using
 * `process.stderr` is not enough, because Node.js opens it as it loads modules such as `node:util`, and whenever a socket closes.
 *
 * This replaces both streams by ones that write on another thread, where a slow reader holds up no timer. It must be called before the
 * program is loaded, or else just before the start of a child, which makes the pipes blocking again.
 */
export function keepOutputBlocking(): void {
  const { createWriteStream } = process.getBuiltinModule('node:fs');
  const { isatty } = process.getBuiltinModule('node:tty');
  for (const [name, fd] of Object.entries({ stdout: 1, stderr: 2 })) {
    const isReplaced = Object.getOwnPropertyDescriptor(process, name)?.writable !== undefined;
    if (isReplaced || isatty(fd)) continue;
    const stream = createWriteStream('', { fd, autoClose: false });
    // There is no place to report a failure.
    stream.on('error', () => undefined);
    Object.defineProperty(process, name, { value: stream });
  }
}
