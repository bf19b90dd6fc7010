/** Controls when glibc returns the memory of freed buffers to the system. Other C libraries do that at once, and have no such controls. */
import type * as Koffi from 'koffi';
import { createRequire } from 'node:module';

interface Glibc {
  readonly trim: (padBytes: number) => unknown;
  readonly setOption: (option: number, value: number) => unknown;
}

/** The numbers of M_TRIM_THRESHOLD and M_MMAP_THRESHOLD. */
const options = { keptBytes: -1, mappedBytes: -3 } as const;
/** More than V8 frees in one collection. */
const keptBytes = 128 * 2 ** 20;
/** The default of glibc. */
const leastKeptBytes = 128 * 2 ** 10;
/** A longer buffer gets new pages each time. */
const reusedBufferBytes = 4 * 2 ** 20;

function load(): Glibc {
  try {
    const library = (createRequire(import.meta.url)('koffi') as typeof Koffi).load('libc.so.6');
    return {
      trim: library.func('int malloc_trim(size_t)'),
      setOption: library.func('int mallopt(int, int)'),
    };
  } catch {
    return { trim: () => undefined, setOption: () => undefined };
  }
}

let glibc: Glibc | undefined;
let keepsFreedMemory = false;

const isTunedByUser = (): boolean =>
  Object.keys(process.env).some((name) => /^MALLOC_(TRIM|MMAP|TOP)_/.test(name)) ||
  /glibc\.malloc\.(trim|mmap|top)_/.test(process.env['GLIBC_TUNABLES'] ?? '');

/** Until the next call of `returnFreedMemory`, new buffers reuse the pages of freed ones. A new page costs several times as much as filling it. */
export function keepFreedMemory(): void {
  if (keepsFreedMemory || isTunedByUser()) return;
  keepsFreedMemory = true;
  glibc ??= load();
  glibc.setOption(options.mappedBytes, reusedBufferBytes);
  glibc.setOption(options.keptBytes, keptBytes);
}

/** By itself, glibc returns only the end of the memory of each thread, so one living buffer keeps all freed ones before it. */
export function returnFreedMemory(): void {
  glibc ??= load();
  if (keepsFreedMemory) glibc.setOption(options.keptBytes, leastKeptBytes);
  keepsFreedMemory = false;
  glibc.trim(0);
}
