// Which seats are in use. Under Kubernetes, all pods read that from their StatefulSet. A flag would change only with a restart of each
// pod, and a mounted file only some time after the pods that it concerns were asked to stop.

import { z } from 'zod';
import { leastSeats, type ReadRoster } from '../../replica/membership/seats.js';
import { KubernetesError, type KubernetesApi } from '../kubernetes.js';

/** `replicas` does not determine the members, so that `kubectl scale` never removes one. */
export const membersAnnotation = 'synod/members';

const deleted = z.object({ metadata: z.object({ deletionTimestamp: z.string() }) });
const isDeleted = (object: unknown): boolean => deleted.safeParse(object).success;

const statefulSet = z.object({
  metadata: z.object({ annotations: z.record(z.string(), z.string()).default({}) }),
  spec: z.object({ replicas: z.number() }),
});

export const fixedRoster =
  (seats: readonly string[]): ReadRoster =>
  () =>
    Promise.resolve({ seats, vacated: [], isEnding: () => Promise.resolve(false) });

export const statefulSetRoster =
  (api: KubernetesApi, name: string, addresses: readonly string[]): ReadRoster =>
  async () => {
    const object = await api.get('statefulsets', name);
    const { metadata, spec } = statefulSet.parse(object);
    const count = Number(metadata.annotations[membersAnnotation]);
    if (!Number.isInteger(count) || count < leastSeats || count > addresses.length)
      throw new RangeError(
        `the annotation ${membersAnnotation} of the StatefulSet ${name} must be a number from ${leastSeats} to ${addresses.length}`,
      );
    return {
      seats: addresses.slice(0, count),
      vacated: addresses.slice(count),
      // The deletion of a namespace reaches the StatefulSet only after its pods are gone.
      isEnding: async () =>
        spec.replicas === 0 || isDeleted(object) || api.getNamespace().then(isDeleted, () => false),
    };
  };

/** An uninstall deletes the StatefulSet, and a moment later the right to read it. */
export const suggestsUninstall = (error: unknown): boolean =>
  error instanceof KubernetesError && [401, 403, 404].includes(error.status);
