import { readFile } from 'node:fs/promises';
import { Health } from '../../api/admin/health.js';
import { reflectionMethods } from '../../api/admin/reflection.js';
import type { Server } from '../../rpc/server.js';
import { mount, type MountOptions } from './mount.js';

/** Reads the compiled descriptors of proto/, which the build writes next to the compiled code. */
export const loadDescriptors = (): Promise<Uint8Array> =>
  readFile(new URL('../../../descriptors.binpb', import.meta.url));

const isStandard = (service: string): boolean => service.startsWith('grpc.');

/** Adds the health and reflection services to a server. Reflection also lists the services that are added later. */
export async function serveHealthAndReflection(
  server: Server,
  access: MountOptions['access'],
): Promise<Health> {
  const health = new Health();
  const services = (): string[] =>
    server.services.sort((one, other) => Number(isStandard(one)) - Number(isStandard(other)));
  mount(server, [...health.methods, ...reflectionMethods(services, await loadDescriptors())], { access });
  return health;
}

/** Adds the health and reflection services to a server whose services are all healthy as long as it listens. */
export async function serveOperatorServices(server: Server): Promise<void> {
  const { services } = server;
  const health = await serveHealthAndReflection(server, undefined);
  for (const service of ['', ...services]) health.setStatus(service, 'SERVING');
}
