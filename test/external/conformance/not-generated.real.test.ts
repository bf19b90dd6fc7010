import { Client, credentials, type MethodDefinition, type ServiceDefinition } from '@grpc/grpc-js';
import { loadSync } from '@grpc/proto-loader';
import { expect } from 'chai';
import { InspectServiceService } from '../../../gen/synod/inspect/v1/inspect.js';
import { KVServiceService, OpenSessionResponse, type PipelineRequest } from '../../../gen/synod/kv/v1/kv.js';
import { startLocalCluster, type LocalCluster } from '../../support/local-cluster.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';

type Method = MethodDefinition<unknown, unknown>;

const loadedPackage = loadSync(['synod/kv/v1/kv.proto', 'synod/inspect/v1/inspect.proto'], {
  includeDirs: ['proto'],
  defaults: false,
  oneofs: true,
});

const loaded = (service: string, path: string): Method => {
  const definition = loadedPackage[service] as unknown as ServiceDefinition;
  const method = Object.values(definition).find((candidate) => candidate.path === path);
  if (method === undefined) throw new Error(`${path} was not loaded`);
  return method;
};

/** Sends a request and returns the encoded reply, or the status. */
type Caller = (service: string, method: Method, request: Buffer) => Promise<string>;

const answerOf = async (client: Client, method: Method, request: Buffer): Promise<string> => {
  const message = method.requestDeserialize(request);
  const asText = (reply: unknown) => Buffer.from(method.responseSerialize(reply)).toString('hex');
  if (method.requestStream) {
    const stream = client.makeBidiStreamRequest(
      method.path,
      method.requestSerialize,
      method.responseDeserialize,
    );
    stream.write(message);
    stream.end();
    const frames: string[] = [];
    for await (const frame of stream) frames.push(asText(frame));
    return frames.join(',');
  }
  return new Promise((resolve) => {
    client.makeUnaryRequest(
      method.path,
      method.requestSerialize,
      method.responseDeserialize,
      message,
      (error, reply) => resolve(error === null ? asText(reply) : `${error.code} ${error.details}`),
    );
  });
};

const service = 'synod.kv.v1.KVService';

/** Requests of a client whose session has this id. */
const requestsOf = (clientId: number): readonly [name: keyof typeof KVServiceService, request: object][] => {
  const session = (sequence: number) => ({ clientId, sequence, acknowledgedThrough: sequence - 1 });
  return [
    ['put', { key: 'a', value: 'é', session: session(1) }],
    ['put', { key: 'a', value: 'again', session: session(1) }],
    ['append', { key: 'a', value: '…', session: session(2) }],
    ['putHash', { key: 'b', value: 'one', session: undefined }],
    ['putHash', { key: 'b', value: 'two', session: undefined }],
    ['get', { key: 'a' }],
    ['get', { key: 'missing' }],
    ['get', { key: '' }],
    ['put', { key: 'a', value: '', session: { ...session(1), clientId: 9 } }],
    [
      'pipeline',
      {
        clientId,
        acknowledgedThrough: 2,
        operations: [
          { tag: 7, sequence: 3, kind: { $case: 'put', value: { key: 'c', value: 'd' } } },
          { tag: 8, sequence: 0, kind: { $case: 'get', value: { key: 'a' } } },
          { tag: 9, sequence: 4, kind: { $case: 'putHash', value: { key: 'b', value: 'three' } } },
        ],
      } satisfies PipelineRequest,
    ],
    ['describe', { wantsHistoryId: false }],
    ['closeSession', { clientId }],
    ['append', { key: 'a', value: 'late', session: session(5) }],
  ];
};

describe('a client without generated code', () => {
  const clusters: LocalCluster[] = [];
  const clients: Client[] = [];
  const freshStore = async (): Promise<Client> => {
    const cluster = await startLocalCluster(1, { clusterId: 'conformance', engine: 'paxos' });
    clusters.push(cluster);
    const client = new Client(cluster.endpoints[0] ?? '', credentials.createInsecure());
    clients.push(client);
    return client;
  };
  after(async () => {
    for (const client of clients) client.close();
    await Promise.all(clusters.map((cluster) => cluster.close()));
  });

  /** Opens a session and sends all requests. The replies have `ID` in place of the session's id, which is random. */
  const callAll = async (call: Caller): Promise<string[]> => {
    const answer = async (name: keyof typeof KVServiceService, request: object) => {
      const method = KVServiceService[name] as Method;
      return call(service, method, Buffer.from(method.requestSerialize(request)));
    };
    const opened = Buffer.from(await answer('openSession', {}), 'hex');
    const { clientId } = OpenSessionResponse.decode(opened);
    const answers: string[] = [];
    for (const [name, request] of requestsOf(clientId)) {
      answers.push(`${name}: ${(await answer(name, request)).replaceAll(String(clientId), 'ID')}`);
    }
    return answers;
  };

  it('receives the same replies from KVService as a generated client', async () => {
    const [one, other] = [await freshStore(), await freshStore()];
    const generated = await callAll((_service, method, request) => answerOf(one, method, request));
    const notGenerated = await callAll((service, method, request) =>
      answerOf(other, loaded(service, method.path), request),
    );
    expect(notGenerated).to.deep.equal(generated);
    const called = ['openSession', ...requestsOf(1).map(([name]) => name)];
    expect([...new Set(called)].sort()).to.deep.equal(Object.keys(KVServiceService).sort());
    expect(generated.join('\n')).to.include('the key is empty').and.include('session ID');
  });

  it('receives the same replies from InspectService as a generated client', async () => {
    const client = await freshStore();
    for (const method of Object.values(InspectServiceService)) {
      const call = (used: Method) => answerOf(client, used, Buffer.alloc(0));
      // A new replica applies commands of its own, which change its status.
      const [generated, notGenerated] = await until('the status is steady', hangLimitMs, async () => {
        const answers = [
          await call(method as Method),
          await call(loaded('synod.inspect.v1.InspectService', method.path)),
        ];
        return answers[0] === (await call(method as Method)) ? answers : undefined;
      });
      expect(notGenerated).to.equal(generated).and.have.length.greaterThan(100);
    }
  });
});
