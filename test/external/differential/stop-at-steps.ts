/**
 * Preloaded into `synod migrate`. Stops it before each kind of call that changes a cluster, and again when the response arrives. At each
 * point it prints `point N NAME`, and waits for the file N in the directory POINTS. If that file says `lose`, the response is lost.
 */

import { existsSync, readFileSync, writeSync } from 'node:fs';
import http2, { type ClientHttp2Stream } from 'node:http2';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import { AlarmRequest, MaintenanceService } from '../../../gen/etcdserverpb/rpc.js';
import { ApplyRequest, ImportServiceService } from '../../../gen/synod/admin/v1/admin.js';

const passed = new Set<string>();

function stopAt(name: string): string {
  if (passed.has(name)) return '';
  passed.add(name);
  const file = join(process.env['POINTS']!, String(passed.size));
  writeSync(2, `point ${passed.size} ${name}\n`);
  for (let count = 0; count < 60_000 && !existsSync(file); count += 1)
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5);
  return readFileSync(file, 'utf8');
}

function stepOf(path: unknown, message: Buffer): string | undefined {
  // A repair of the fence must not wait for a test that has stopped leading the command.
  if (path === MaintenanceService.alarm.path && passed.has('after finish')) return undefined;
  if (path === MaintenanceService.alarm.path)
    return [undefined, 'raise', 'clear'][AlarmRequest.decode(message).action];
  if (path !== ImportServiceService.apply.path) return undefined;
  const kind = ApplyRequest.decode(message).step?.action?.$case;
  // The hold reports at any time.
  if (kind === 'observe') return undefined;
  return passed.has('before fence') && (kind === 'changes' || kind === 'leases') ? `last ${kind}` : kind;
}

function intercept(stream: ClientHttp2Stream, path: unknown): void {
  const write = stream.write.bind(stream);
  const emit = stream.emit.bind(stream);
  let step: string | undefined;
  let isLost = false;
  stream.write = (frame: Buffer, ...rest: never[]) => {
    step = stepOf(path, frame.subarray(5));
    if (step !== undefined) stopAt(`before ${step}`);
    return write(frame, ...rest);
  };
  stream.emit = (event: string, ...rest: unknown[]) => {
    if (event === 'response' && step !== undefined && stopAt(`after ${step}`) === 'lose') {
      isLost = true;
      stream.destroy(new Error('the response is lost'));
    }
    return isLost && ['response', 'data', 'trailers'].includes(event) ? true : emit(event, ...rest);
  };
}

const { connect } = http2;
http2.connect = (...parameters: unknown[]) => {
  const session = connect(...(parameters as Parameters<typeof connect>));
  const request = session.request.bind(session);
  session.request = (headers, options) => {
    const stream = request(headers, options);
    intercept(stream, (headers as Record<string, unknown>)[':path']);
    return stream;
  };
  return session;
};
syncBuiltinESMExports();
