import { Metadata, type MethodDefinition, type ServerInterceptingCallInterface } from '@grpc/grpc-js';
import { PerRequestMetricRecorder } from '@grpc/grpc-js/build/src/orca.js';
import { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import type { CallStatus, MetadataEntry, ServerCall, StreamReceiver } from '../../grpc-server/call.js';
import { parseTimeout, ReceivedMetadata } from '../../grpc-server/metadata.js';
import { statusCode } from '../../grpc-server/status-code.js';
import { parseField, requestDecoder } from '../../rpc/decoding.js';
import { CallError } from '../../rpc/call-error.js';
import { toCallStatus } from '../../rpc/status.js';

export type Method = MethodDefinition<unknown, unknown>;
export type Chain = ServerInterceptingCallInterface;
export type ChainListener = Parameters<Chain['start']>[0];

export const entriesOf = (metadata: Metadata | null | undefined): MetadataEntry[] =>
  Object.entries(metadata?.toJSON() ?? {}).flatMap(([name, values]) =>
    values.map((value): MetadataEntry => [name, value]),
  );

/** Like grpc-js, the adapter hides these headers from interceptors. */
const transportHeaders = /^(te|content-type|grpc-timeout|(grpc-)?(accept-)?encoding)$/;
/** Only handlers pause a stream, so the requests that wait for an interceptor need a limit. */
const waitingLimitBytes = 64 * 1024 * 1024;
const requestOverheadBytes = 1024;
const failed: CallStatus = { code: statusCode.unknown, message: 'an interceptor failed' };

/** The end of a chain of interceptors at the connection. It delivers one request for each `startRead`. */
export function transportOf(call: ServerCall, method: Method): Chain & StreamReceiver {
  const { fields, authority } =
    call.metadata instanceof ReceivedMetadata ? call.metadata : new ReceivedMetadata([]);
  const deadlineMs = Date.now() + (parseTimeout(call.metadata.get('grpc-timeout') ?? '') ?? Infinity);
  const { localAddress, localPort, remoteAddress, remotePort } =
    call.socket instanceof Socket ? call.socket : new Socket();
  const waiting: (Buffer | 'half-close')[] = [];
  let waitingBytes = 0;
  let listener: ChainListener | undefined;
  let isReading = false;
  let hasEnded = false;
  /** Listeners of grpc-js get `onCancel` at the end of every call. */
  const end = (status?: CallStatus): void => {
    if (hasEnded) return;
    hasEnded = true;
    if (status !== undefined) call.end(status);
    queueMicrotask(() => listener?.onCancel());
  };
  const deliver = (): void => {
    const next = isReading && !hasEnded ? waiting.shift() : undefined;
    if (next === undefined) return;
    isReading = false;
    try {
      if (next === 'half-close') return listener?.onReceiveHalfClose();
      waitingBytes -= next.length + requestOverheadBytes;
      listener?.onReceiveMessage(parseField(() => requestDecoder(method)(next)));
    } catch (error) {
      end(error instanceof CallError ? toCallStatus(error) : failed);
    }
  };
  call.onCancel = end;
  return {
    onMessage: (message) => {
      waiting.push(message);
      waitingBytes += message.length + requestOverheadBytes;
      if (waitingBytes <= waitingLimitBytes) deliver();
      else
        end({
          code: statusCode.resourceExhausted,
          message: 'too many requests are waiting for an interceptor',
        });
    },
    onHalfClose: () => {
      waiting.push('half-close');
      deliver();
    },
    start: (first) => {
      listener = first;
      const metadata = new Metadata();
      for (const { name, value } of fields)
        if (!transportHeaders.test(name)) metadata.merge(Metadata.fromHttp2Headers({ [name]: value }));
      if (!hasEnded) first.onReceiveMetadata(metadata);
    },
    startRead: () => {
      isReading = true;
      queueMicrotask(deliver);
    },
    sendMetadata: (metadata) => call.sendMetadata(entriesOf(metadata)),
    sendMessage: (message, onSent) => void call.send(method.responseSerialize(message), onSent),
    sendStatus: ({ code, details, metadata }) =>
      end({ code, message: details, metadata: entriesOf(metadata) }),
    getPeer: () => (remoteAddress === undefined ? 'unknown' : `${remoteAddress}:${remotePort}`),
    getDeadline: () => deadlineMs,
    getHost: () => authority,
    getAuthContext: () => authContextOf(call.socket),
    getConnectionInfo: () => ({ localAddress, localPort, remoteAddress, remotePort }),
    getMetricsRecorder: () => new PerRequestMetricRecorder(),
  };
}

function authContextOf(socket: ServerCall['socket']): ReturnType<Chain['getAuthContext']> {
  if (!(socket instanceof TLSSocket)) return {};
  const certificate = socket.getPeerCertificate();
  return { transportSecurityType: 'ssl', ...('raw' in certificate && { sslPeerCertificate: certificate }) };
}
