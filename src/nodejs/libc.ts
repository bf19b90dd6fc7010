/** Calls the C library where Node.js has no function for the purpose. */
import type * as Koffi from 'koffi';
import { createRequire } from 'node:module';
import { getSystemErrorName } from 'node:util';

/** Loaded at the first use, because koffi has no binary for some systems. */
const loadKoffi = (): typeof Koffi => createRequire(import.meta.url)('koffi') as typeof Koffi;

type LibcArgument = number | string | ArrayBufferView | readonly (string | null)[];
export type LibcFunction = (...args: readonly LibcArgument[]) => number;

const functions = new Map<string, LibcFunction>();

/**
 * Returns the function with a C declaration such as `int close(int)`. Like a function of Node.js, it throws an error with a `code`
 * if the call fails, which the C function must report with a negative result.
 * @throws Error if koffi cannot be loaded, or the library has no such function
 */
export function libcFunction(declaration: string): LibcFunction {
  const known = functions.get(declaration);
  if (known !== undefined) return known;
  const koffi = loadKoffi();
  // The symbols of the process include those of its C library, whichever that is.
  const native = koffi.load(null).func(declaration);
  const call: LibcFunction = (...args) => {
    const result = Number(native(...args));
    if (result >= 0) return result;
    const errno = -koffi.errno();
    const code = getSystemErrorName(errno);
    throw Object.assign(new Error(code), { code, errno });
  };
  functions.set(declaration, call);
  return call;
}
