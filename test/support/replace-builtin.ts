import { syncBuiltinESMExports } from 'node:module';

/** Runs `act` while a function of a module of Node.js is replaced, also for the files that import it by name. */
export async function withBuiltin<Result>(
  module: object,
  name: string,
  replacement: (...args: never[]) => unknown,
  act: () => Promise<Result>,
): Promise<Result> {
  const original: unknown = Reflect.get(module, name);
  Reflect.set(module, name, replacement);
  syncBuiltinESMExports();
  try {
    return await act();
  } finally {
    Reflect.set(module, name, original);
    syncBuiltinESMExports();
  }
}
