/** How the API server of Kubernetes names its keys. */

import type { Clerk } from '../../client/clerk.js';
import type { ListOptions } from '../../client/store/client.js';

export const registry = '/registry/';

/**
 * The folder of a kind of resource. Services have a further level, and so have custom resources, whose API groups always contain a dot.
 * Below it, a key is `NAMESPACE/NAME`, or only `NAME` if the kind has no namespaces.
 */
const kindPattern = /^\/registry\/(?:(?:[\w-]*\.[\w.-]*|services)\/)?[\w-]+\//;

export const namespaceKey = (name: string): string => `${registry}namespaces/${name}`;

export function isInNamespace(key: string, name: string): boolean {
  const [kind] = kindPattern.exec(key) ?? [];
  return kind !== undefined && key.startsWith(`${name}/`, kind.length);
}

/** Finds the phase in the status of a namespace, in protobuf or in JSON. It cannot see into an encrypted value. */
export const isTerminating = (value: string): boolean =>
  value.includes('\n\vTerminating') || value.includes('"phase":"Terminating"');

/** Whether a value is an object in protobuf, an encrypted one, or one in JSON. */
export const isObject = (value: string): boolean =>
  ['k8s\0', 'k8s:enc:'].some((start) => value.startsWith(start)) ||
  /^\{(?:"kind":"\w+",)?"apiVersion":/.test(value);

/** Reads one key of each kind, and skips the others. @throws ClerkError */
export async function* kindFolders(clerk: Pick<Clerk, 'list'>, options: ListOptions): AsyncGenerator<string> {
  const firstKindFrom = async (from: string): Promise<string | undefined> => {
    for await (const { key } of clerk.list(
      { prefix: registry, from },
      { ...options, keysOnly: true, pageSize: 16 },
    )) {
      const [kind] = kindPattern.exec(key) ?? [];
      if (kind !== undefined) return kind;
    }
    return undefined;
  };
  // The character 0 follows the slash.
  for (let kind = await firstKindFrom(registry); kind; kind = await firstKindFrom(`${kind.slice(0, -1)}0`))
    yield kind;
}
