import { expect } from 'chai';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { buffer, text } from 'node:stream/consumers';
import { GrpcServer } from '../../../src/grpc-server/server.js';
import { grpcMessage } from '../../grpc-server/frame-client.js';
import { listeners, type Listener } from '../../grpc-server/listeners.js';
import { serveTestService } from './test-service.js';

const programs = 'build/interop';

/** The cases of gRPC's interoperability client that need neither credentials nor compressed replies. */
const cases = [
  'empty_unary',
  'large_unary',
  'client_streaming',
  'server_streaming',
  'ping_pong',
  'empty_stream',
  'timeout_on_sleeping_server',
  'cancel_after_begin',
  'cancel_after_first_response',
  'status_code_and_message',
  'special_status_message',
  'custom_metadata',
  'unimplemented_method',
  'unimplemented_service',
];

async function run(
  program: string,
  ...commandLine: readonly string[]
): Promise<{ output: string; exitCode: number | null }> {
  const child = spawn(program, commandLine);
  const [stdout, stderr] = await Promise.all([text(child.stdout), text(child.stderr), once(child, 'close')]);
  return { output: stdout + stderr, exitCode: child.exitCode };
}

describe('the gRPC server', () => {
  let server: GrpcServer;
  let listener: Listener;
  let host: string;
  let port: string;

  before(async () => {
    server = new GrpcServer({ receiveLimitBytes: 4 * 1024 * 1024, maxConcurrentStreams: 100 });
    serveTestService(server);
    listener = await listeners.TCP(server);
    [host = '', port = ''] = listener.target.split(':');
  });
  after(async () => {
    await server.close(1000);
    await listener.close();
  });

  it('conforms to HTTP/2 and HPACK by h2spec', async () => {
    const { output, exitCode } = await run(`${programs}/h2spec`, '--host', host, '--port', port);
    expect(exitCode, output).to.equal(0);
    expect(output).to.match(/\d+ tests, \d+ passed, 0 skipped, 0 failed/);
  });

  for (const name of cases) {
    it(`passes the test case ${name} of gRPC`, async () => {
      const result = await run(
        `${programs}/grpc/client`,
        ...[`--server_host=${host}`, `--server_port=${port}`, '--use_tls=false', `--test_case=${name}`],
      );
      expect(result.exitCode, result.output).to.equal(0);
    });
  }

  it('answers curl', async () => {
    const url = `http://${listener.target}/grpc.testing.TestService/EmptyCall`;
    const refused = await run(
      'curl',
      '--silent',
      '--http2-prior-knowledge',
      '--write-out',
      '%{http_code}',
      url,
    );
    expect(refused.output).to.match(/^This server speaks gRPC.*\n415$/);
    const call = [
      '--silent',
      '--http2-prior-knowledge',
      '--data-binary',
      '@-',
      '-H',
      'content-type: application/grpc',
    ];
    const child = spawn('curl', [...call, url]);
    child.stdin.end(grpcMessage(Buffer.alloc(0)));
    expect(await buffer(child.stdout)).to.deep.equal(grpcMessage(Buffer.alloc(0)));
  });
});
