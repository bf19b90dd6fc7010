import { expect } from 'chai';
import { KVService } from '../../../gen/etcdserverpb/rpc.js';
import { failure, put } from '../../api/etcd/etcd-client.js';
import { temporaryDirectory, type TemporaryDirectory } from '../../system/processes/temporary-directory.js';
import { programOf, runProgram, type Product } from '../../support/etcd-members.js';
import { freePorts } from '../../support/free-ports.js';
import { stopProcesses, TestProcess } from '../../support/process.js';
import { callAt } from '../../support/users.js';

/** The ways in which a client without credentials gets a successful response at an address. */
async function waysInto(address: string): Promise<string[]> {
  const curl = (path: string, ...flags: string[]) =>
    runProgram(['curl', '--fail', '--noproxy', '*', ...flags, `http://${address}/${path}`]);
  const key = ['--data', '{"key":"aw=="}'];
  const attempts = {
    grpc: callAt(address)(KVService.put, put('k', 'v')),
    json: Promise.any([curl('v3/kv/put', ...key), curl('v3/kv/put', '--http2-prior-knowledge', ...key)]),
    metrics: Promise.any([curl('metrics'), curl('metrics', '--http2-prior-knowledge')]),
    page: curl('page/write', '--header', 'synod-page: 1', '--data', '{"key":"k","value":""}'),
  };
  const outcomes = await Promise.all(Object.values(attempts).map(failure));
  return Object.keys(attempts).filter((_, index) => outcomes[index] === 'no error');
}

for (const product of ['etcd', 'synod'] satisfies Product[])
  describe(`the client listeners of ${product}`, () => {
    let directory: TemporaryDirectory;

    beforeEach(async () => (directory = await temporaryDirectory()));
    afterEach(async () => {
      await stopProcesses();
      await directory.remove();
    });

    for (const hasGateway of [true, false])
      it(`keep gRPC and HTTP apart, ${hasGateway ? 'with' : 'without'} the gateway`, async () => {
        const [first, second, http, peer, metrics] = (await freePorts(5)).map((port) => `127.0.0.1:${port}`);
        const member = new TestProcess(
          [
            ...programOf(product, 'etcd'),
            `--data-dir=${directory.path}`,
            `--listen-client-urls=http://${first},http://${second}`,
            `--advertise-client-urls=http://${first}`,
            `--listen-client-http-urls=http://${http}`,
            `--listen-peer-urls=http://${peer}`,
            `--listen-metrics-urls=http://${metrics}`,
          ],
          hasGateway ? {} : { ETCD_ENABLE_GRPC_GATEWAY: 'false' },
        );
        await member.until('it serves', async () => (await fetch(`http://${metrics}/readyz`)).ok);
        const page = product === 'synod' ? ['page'] : [];
        expect(await Promise.all([first!, second!, http!].map(waysInto))).to.deep.equal([
          ['grpc'],
          ['grpc'],
          hasGateway ? ['json', 'metrics', ...page] : ['metrics'],
        ]);
      });
  });
