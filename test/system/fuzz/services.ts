import { createFileRegistry, fromBinary, type DescMethod, type DescService } from '@bufbuild/protobuf';
import { FileDescriptorSetSchema } from '@bufbuild/protobuf/wkt';
import type { AnyEngineName } from '../../../src/replica/engine/engine.js';
import { loadDescriptors } from '../../../src/server/services/operator-services.js';

/** Path of a method in an HTTP/2 request. */
export const pathOf = (method: DescMethod): string => `/${method.parent.typeName}/${method.name}`;

/** Packages that only servers of one engine offer. */
const packagesOf: Record<AnyEngineName, readonly string[]> = {
  paxos: ['synod.paxos.v1', 'synod.peer.v1'],
  omnipaxos: ['synod.omnipaxos.v1', 'synod.peer.v1'],
  'primary-backup': ['synod.backup.v1', 'synod.view.v1'],
};

/** Whether the replicas of the engine offer this service to each other, and not to clients. */
export const isPeerService = (engine: AnyEngineName, { file }: DescService): boolean =>
  packagesOf[engine].includes(file.proto.package);

/** The methods of all services in `proto/`, except those of other engines. */
export async function methodsFor(engine: AnyEngineName): Promise<readonly DescMethod[]> {
  const registry = createFileRegistry(fromBinary(FileDescriptorSetSchema, await loadDescriptors()));
  const services = [...registry].filter((type) => type.kind === 'service');
  const others = Object.values(packagesOf)
    .flat()
    .filter((name) => !packagesOf[engine].includes(name));
  return services
    .filter(({ file }) => !others.includes(file.proto.package))
    .flatMap(({ methods }) => methods);
}
