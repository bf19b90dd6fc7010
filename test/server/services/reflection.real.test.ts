import { createFileRegistry, fromBinary, toBinary } from '@bufbuild/protobuf';
import { FileDescriptorProtoSchema, FileDescriptorSetSchema } from '@bufbuild/protobuf/wkt';
import { credentials, status } from '@grpc/grpc-js';
import { expect } from 'chai';
import { execFile } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import {
  ServerReflectionClient,
  type ServerReflectionRequest,
  type ServerReflectionResponse,
} from '../../../gen/grpc/reflection/v1/reflection.js';
import { ServerReflectionClient as AlphaClient } from '../../../gen/grpc/reflection/v1alpha/reflection.js';
import { PaxosPeer } from '../../../src/engines/paxos/peer.js';
import { servePaxosPeer } from '../../../src/engines/paxos/service.js';
import { realClock } from '../../../src/nodejs/clock.js';
import { headerToWire } from '../../../src/replicated-log/wire.js';
import { seededRandom } from '../../../src/runtime/random.js';
import { loadDescriptors } from '../../../src/server/services/operator-services.js';
import { memoryJournal } from '../../../src/storage/journal.js';
import { headerOf, registryOf } from '../../support/registries.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { serve, type Served } from '../../support/served.js';
import { reflectionMethods } from '../../../src/api/admin/reflection.js';
import type { Server } from '../../../src/rpc/server.js';
import { mount } from '../../../src/server/services/mount.js';

const serveReflection = (server: Server, services: readonly string[], descriptors: Uint8Array) =>
  mount(
    server,
    reflectionMethods(() => services, descriptors),
    { access: undefined },
  );

const paxosService = 'synod.paxos.v1.PaxosPeerService';
const offeredServices = [paxosService, 'grpc.reflection.v1.ServerReflection'];
const bufCommand = fileURLToPath(new URL('../../../../node_modules/.bin/buf', import.meta.url));
const protocols = ['grpc-v1', 'grpc-v1alpha'] as const;

const paxosPeer = (): PaxosPeer =>
  new PaxosPeer({
    registry: registryOf(1, 3),
    links: new Map(),
    journal: memoryJournal(),
    clock: realClock,
    random: seededRandom(1),
  });

describe('server reflection', () => {
  let served: Served;
  let descriptors: Uint8Array;

  before(async () => {
    descriptors = await loadDescriptors();
    served = await serve((server) => {
      servePaxosPeer(server, paxosPeer());
      serveReflection(server, offeredServices, descriptors);
    });
  });

  after(() => served.close());

  type Question = NonNullable<ServerReflectionRequest['messageRequest']>;

  /** Sends all requests on one stream and returns the responses. */
  const ask = (
    questions: readonly Question[],
    Client: typeof ServerReflectionClient | typeof AlphaClient = ServerReflectionClient,
    address = served.address,
  ) =>
    new Promise<ServerReflectionResponse[]>((resolve, reject) => {
      const client = new Client(address, credentials.createInsecure());
      const responses: ServerReflectionResponse[] = [];
      const stream = client.serverReflectionInfo({ deadline: Date.now() + hangLimitMs });
      stream.on('data', (response: ServerReflectionResponse) => responses.push(response));
      stream.on('error', (error: Error) => {
        client.close();
        reject(error);
      });
      stream.on('end', () => {
        client.close();
        resolve(responses);
      });
      for (const messageRequest of questions) stream.write({ host: 'here', messageRequest });
      stream.end();
    });

  const symbol = (value: string): Question => ({ $case: 'fileContainingSymbol', value });
  const filesOf = ({ messageResponse }: ServerReflectionResponse) => {
    if (messageResponse?.$case !== 'fileDescriptorResponse') return messageResponse?.$case;
    return messageResponse.value.fileDescriptorProto.map(
      (bytes) => fromBinary(FileDescriptorProtoSchema, bytes).name,
    );
  };
  const errorOf = ({ messageResponse }: ServerReflectionResponse) =>
    messageResponse?.$case === 'errorResponse' ? messageResponse.value.errorCode : undefined;

  const curl = async (protocol: (typeof protocols)[number], ...rest: string[]): Promise<string> => {
    const { stdout } = await promisify(execFile)(
      bufCommand,
      [
        'curl',
        '--protocol=grpc',
        '--http2-prior-knowledge',
        '--reflect',
        `--reflect-protocol=${protocol}`,
        ...rest,
      ],
      { timeout: hangLimitMs, env: { PATH: process.env['PATH'], HOME: '/nonexistent', NO_PROXY: '*' } },
    );
    return stdout;
  };

  for (const protocol of protocols) {
    it(`lists services over ${protocol}`, async () => {
      const listed = await curl(protocol, '--list-services', `http://${served.address}`);
      expect(listed.trim().split('\n').sort()).to.deep.equal([...offeredServices].sort());
    });

    it(`lists methods over ${protocol}`, async () => {
      const listed = await curl(protocol, '--list-methods', `http://${served.address}`);
      for (const method of ['Prepare', 'Accept', 'Decide', 'Learn']) {
        expect(listed).to.include(`${paxosService}/${method}`);
      }
    });

    it(`describes a method so that it can be called over ${protocol}`, async () => {
      const { protocolVersion, clusterId, from, to, incarnation } = headerToWire(headerOf());
      const request = JSON.stringify({ header: { protocolVersion, clusterId, from, to, incarnation } });
      const response = await curl(
        protocol,
        '--data',
        request,
        `http://${served.address}/${paxosService}/Learn`,
      );
      expect(JSON.parse(response)).to.deep.equal({
        header: { protocolVersion: 1, clusterId, from: '1', to: '2', incarnation: 'process-1' },
      });
    });
  }

  it('returns the same responses for v1 and v1alpha', async () => {
    const questions: Question[] = [{ $case: 'listServices', value: '' }, symbol(paxosService)];
    expect(await ask(questions, AlphaClient)).to.deep.equal(await ask(questions));
  });

  it('finds the file of every kind of symbol', async () => {
    const symbols: Record<string, string> = {
      [paxosService]: 'synod/paxos/v1/paxos.proto',
      [`${paxosService}.Prepare`]: 'synod/paxos/v1/paxos.proto',
      'synod.paxos.v1.PrepareResponse': 'synod/paxos/v1/paxos.proto',
      'synod.paxos.v1.PrepareResponse.promise': 'synod/paxos/v1/paxos.proto',
      'synod.paxos.v1.PrepareResponse.result': 'synod/paxos/v1/paxos.proto',
      'grpc.health.v1.HealthCheckResponse.ServingStatus': 'grpc/health/v1/health.proto',
      'grpc.health.v1.HealthCheckResponse.NOT_SERVING': 'grpc/health/v1/health.proto',
      'google.rpc.BadRequest.FieldViolation': 'google/rpc/error_details.proto',
      'google.rpc.BadRequest.FieldViolation.description': 'google/rpc/error_details.proto',
    };
    const responses = await ask(Object.keys(symbols).map(symbol));
    for (const [index, [name, file]] of Object.entries(symbols).entries()) {
      expect(filesOf(responses[index]!)?.[0], name).to.equal(file);
    }
  });

  it('returns a file and its transitive imports, the file first', async () => {
    const [bySymbol, byName, alone] = await ask([
      symbol(paxosService),
      { $case: 'fileByFilename', value: 'google/rpc/status.proto' },
      { $case: 'fileByFilename', value: 'synod/peer/v1/header.proto' },
    ]);
    expect(filesOf(bySymbol!)).to.deep.equal([
      'synod/paxos/v1/paxos.proto',
      'synod/log/v1/ballot.proto',
      'synod/peer/v1/header.proto',
    ]);
    expect(filesOf(byName!)).to.deep.equal(['google/rpc/status.proto', 'google/protobuf/any.proto']);
    expect(filesOf(alone!)).to.deep.equal(['synod/peer/v1/header.proto']);
  });

  it('returns the original bytes of the descriptor set', async () => {
    const unknownField = Buffer.from([0xa0, 0x3f, 0x07]);
    const file = fromBinary(FileDescriptorSetSchema, descriptors).file.find(
      ({ name }) => name === 'grpc/health/v1/health.proto',
    )!;
    // The unknown field is first. Encoded again, it would be last.
    const odd = Buffer.concat([unknownField, toBinary(FileDescriptorProtoSchema, file)]);
    const length = Buffer.from([0x0a, (odd.length & 0x7f) | 0x80, odd.length >> 7]);
    const other = await serve((server) =>
      serveReflection(server, ['grpc.health.v1.Health'], Buffer.concat([length, odd])),
    );
    try {
      const health = symbol('grpc.health.v1.Health');
      const [response] = await ask([health], ServerReflectionClient, other.address);
      const found = response!.messageResponse;
      expect(found?.$case === 'fileDescriptorResponse' && found.value.fileDescriptorProto).to.deep.equal([
        odd,
      ]);
    } finally {
      await other.close();
    }
  });

  it('responds with NOT_FOUND to an unknown name and keeps the stream open', async () => {
    const responses = await ask([
      symbol('synod.nowhere.v1.Nothing'),
      { $case: 'fileByFilename', value: 'nowhere.proto' },
      {
        $case: 'fileContainingExtension',
        value: { containingType: 'google.rpc.ErrorInfo', extensionNumber: 7 },
      },
      { $case: 'allExtensionNumbersOfType', value: 'synod.nowhere.v1.Nothing' },
      symbol(paxosService),
    ]);
    expect(responses.map(errorOf)).to.deep.equal([
      status.NOT_FOUND,
      status.NOT_FOUND,
      status.NOT_FOUND,
      status.NOT_FOUND,
      undefined,
    ]);
    expect(responses.at(-1)!.originalRequest?.messageRequest).to.deep.equal(symbol(paxosService));
    expect(responses.at(-1)!.validHost).to.equal('here');
  });

  it('lists no extensions for a known type', async () => {
    const [response] = await ask([{ $case: 'allExtensionNumbersOfType', value: 'google.rpc.ErrorInfo' }]);
    expect(response!.messageResponse).to.deep.equal({
      $case: 'allExtensionNumbersResponse',
      value: { baseTypeName: 'google.rpc.ErrorInfo', extensionNumber: [] },
    });
  });

  it('describes every service and the types of error details', () => {
    const registry = createFileRegistry(fromBinary(FileDescriptorSetSchema, descriptors));
    for (const service of [
      'synod.kv.v1.KVService',
      paxosService,
      'synod.peer.v1.PeerService',
      'synod.inspect.v1.InspectService',
      'grpc.health.v1.Health',
      'grpc.reflection.v1.ServerReflection',
      'grpc.reflection.v1alpha.ServerReflection',
    ]) {
      expect(registry.getService(service), service).to.not.equal(undefined);
    }
    expect(registry.getMessage('google.rpc.Status')).to.not.equal(undefined);
    expect(registry.getMessage('google.rpc.ErrorInfo')).to.not.equal(undefined);
  });

  it('loads the descriptors written by the build', async () => {
    const file = fileURLToPath(new URL('../../../descriptors.binpb', import.meta.url));
    expect(Buffer.compare(await readFile(file), descriptors)).to.equal(0);
  });
});
