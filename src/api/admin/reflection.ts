import {
  createFileRegistry,
  fromBinary,
  type DescFile,
  type DescMessage,
  type FileRegistry,
} from '@bufbuild/protobuf';
import { BinaryReader } from '@bufbuild/protobuf/wire';
import { FileDescriptorSetSchema } from '@bufbuild/protobuf/wkt';
import { status } from '@grpc/grpc-js';
import {
  ServerReflectionService as definition,
  type ServerReflectionRequest,
  type ServerReflectionResponse,
} from '../../../gen/grpc/reflection/v1/reflection.js';
import { ServerReflectionService as alphaDefinition } from '../../../gen/grpc/reflection/v1alpha/reflection.js';
import { duplex, type Method } from '../call/method.js';
import { RequestThrottle } from '../request-throttle.js';

type Answer = NonNullable<ServerReflectionResponse['messageResponse']>;

/** Responses of one stream that the client has not taken. Further requests wait. */
const streamLimitRequests = 16;

/**
 * The methods of `grpc.reflection.v1.ServerReflection` and `v1alpha`, which some tools still try first.
 * @param services returns the full names of the services to list
 * @param descriptors a FileDescriptorSet with all imports. Decoded for the first request, because few replicas get one
 */
export function reflectionMethods(services: () => readonly string[], descriptors: Uint8Array): Method[] {
  let described: DescribedFiles | undefined;
  // Both versions have the same messages.
  return [definition, alphaDefinition].map(({ serverReflectionInfo }) =>
    duplex<ServerReflectionRequest, ServerReflectionResponse>(
      serverReflectionInfo,
      { permission: 'user' },
      (send, { flow }) => {
        const throttle = new RequestThrottle(flow, streamLimitRequests);
        return {
          onMessage: (request) =>
            send(
              {
                validHost: request.host,
                originalRequest: request,
                messageResponse: answerTo(
                  request,
                  (described ??= new DescribedFiles(descriptors)),
                  services().map((name) => ({ name })),
                ),
              },
              throttle.begin(),
            ),
          onHalfClose: () => Promise.resolve(),
        };
      },
    ),
  );
}

/** Returns errors as responses, so that the stream stays open. */
function answerTo(
  { messageRequest }: ServerReflectionRequest,
  described: DescribedFiles,
  service: { readonly name: string }[],
): Answer {
  switch (messageRequest?.$case) {
    case 'listServices':
      return { $case: 'listServicesResponse', value: { service } };
    case 'fileByFilename':
      return filesFrom(described, described.named(messageRequest.value), `file ${messageRequest.value}`);
    case 'fileContainingSymbol':
      return filesFrom(
        described,
        described.declaring(messageRequest.value),
        `symbol ${messageRequest.value}`,
      );
    case 'fileContainingExtension':
      return failure(status.NOT_FOUND, 'extensions are not supported');
    case 'allExtensionNumbersOfType':
      if (described.declaring(messageRequest.value) === undefined) {
        return failure(status.NOT_FOUND, `type ${messageRequest.value} not found`);
      }
      return {
        $case: 'allExtensionNumbersResponse',
        value: { baseTypeName: messageRequest.value, extensionNumber: [] },
      };
    case undefined:
      return failure(status.INVALID_ARGUMENT, 'unknown request kind');
  }
}

const failure = (errorCode: status, errorMessage: string): Answer => ({
  $case: 'errorResponse',
  value: { errorCode, errorMessage },
});

const filesFrom = (described: DescribedFiles, file: DescFile | undefined, sought: string): Answer =>
  file === undefined
    ? failure(status.NOT_FOUND, `${sought} not found`)
    : { $case: 'fileDescriptorResponse', value: { fileDescriptorProto: described.closureOf(file) } };

/** Indexes the files of a FileDescriptorSet by name and by declared symbol. */
class DescribedFiles {
  readonly #registry: FileRegistry;
  readonly #bySymbol = new Map<string, DescFile>();
  /** Each file's FileDescriptorProto as the compiler wrote it. */
  readonly #bytes = new Map<DescFile, Buffer>();

  /** @throws Error if an import is missing */
  constructor(descriptors: Uint8Array) {
    const set = fromBinary(FileDescriptorSetSchema, descriptors);
    this.#registry = createFileRegistry(set);
    const slices = fileSlices(descriptors);
    for (const [index, { name }] of set.file.entries()) {
      const file = this.named(name);
      const bytes = slices[index];
      if (file === undefined || bytes === undefined) continue;
      this.#bytes.set(file, bytes);
      for (const symbol of symbolsOf(file)) this.#bySymbol.set(symbol, file);
    }
  }

  named(name: string): DescFile | undefined {
    return this.#registry.getFile(name);
  }

  /** The file that declares a service, method, message, field, oneof, enum or enum value. */
  declaring(symbol: string): DescFile | undefined {
    return this.#bySymbol.get(symbol);
  }

  /** A file and its transitive imports. The file is first, because clients expect it there. */
  closureOf(file: DescFile): Buffer[] {
    const closure = new Set([file]);
    // Iteration over a set includes elements that are added meanwhile.
    for (const { dependencies } of closure) {
      for (const imported of dependencies) closure.add(imported);
    }
    return [...closure].flatMap((member) => this.#bytes.get(member) ?? []);
  }
}

/** The original bytes of each file. Encoding a decoded file again could lose unknown options. */
function fileSlices(descriptors: Uint8Array): Buffer[] {
  const fileField = 1;
  const reader = new BinaryReader(descriptors);
  const slices: Buffer[] = [];
  while (reader.pos < reader.len) {
    const [field, wireType] = reader.tag();
    if (field !== fileField) {
      reader.skip(wireType, field);
      continue;
    }
    const bytes = reader.bytes();
    slices.push(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength));
  }
  return slices;
}

function* symbolsOf(file: DescFile): Generator<string> {
  for (const service of file.services) {
    yield service.typeName;
    for (const { name } of service.methods) yield `${service.typeName}.${name}`;
  }
  const scope = file.proto.package === '' ? '' : `${file.proto.package}.`;
  yield* symbolsIn(file, scope);
}

/** The types declared in a file or a message, nested ones included. */
function* symbolsIn(
  { messages, enums }: Pick<DescFile, 'messages' | 'enums'>,
  scope: string,
): Generator<string> {
  for (const { typeName, values } of enums) {
    yield typeName;
    // Protobuf puts enum values into the scope of the enum, not into the enum.
    for (const { name } of values) yield `${scope}${name}`;
  }
  for (const message of messages) yield* symbolsOfMessage(message);
}

function* symbolsOfMessage(message: DescMessage): Generator<string> {
  const { typeName } = message;
  yield typeName;
  for (const { name } of message.fields) yield `${typeName}.${name}`;
  for (const { name } of message.oneofs) yield `${typeName}.${name}`;
  yield* symbolsIn({ messages: message.nestedMessages, enums: message.nestedEnums }, `${typeName}.`);
}
