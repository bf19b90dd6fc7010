import {
  Client,
  type ChannelOptions,
  type ClientDuplexStream,
  type ClientReadableStream,
  type Interceptor,
  type Metadata,
  type MethodDefinition,
  type ServiceError,
  type StatusObject,
} from '@grpc/grpc-js';
import { realClock } from '../nodejs/clock.js';
import type { ConnectionTls } from '../tls/connect.js';
import type { Address } from './address.js';
import type { Call, OpenDuplex, StreamCall } from './call.js';
import { CallError, toCallError } from './call-error.js';
import type { CancelSignal } from '../runtime/cancellation.js';
import { connectionLimits, CredentialsWithinLimits, type OnSocket } from './connect.js';
import type { DirectChannel } from './direct/channel.js';
import { connectionOf } from './grpc-session.js';
import { channelTarget, lookupOption } from './host-resolver.js';
import { waitingForLink } from './slow-calls.js';
import { linkCheckMs, SlowLink } from './slow-link.js';
import { clusterMetadata, fromServiceError, heldPrefixOf, leaderOf, membersOf } from './status.js';
import { directKey, requestIdKey, sessionKey } from './metadata.js';

/** The header `grpc-timeout` has at most eight digits, and its largest unit is the hour. */
const timeoutLimitMs = 99_999_998 * 3_600_000;

const deadlineIn = (timeoutMs: number): number =>
  timeoutMs > timeoutLimitMs ? Infinity : Date.now() + timeoutMs;

/** Largest message that a replica accepts. It has room for the largest command. */
export const receiveLimitBytes = 12 * 1024 * 1024;

/** An event cannot be fragmented, and has both the new and the previous value, each of up to 10 MiB. */
export const responseLimitBytes = 21 * 1024 * 1024;

/** etcd divides a response of a watch into fragments of its `--max-request-bytes` plus 512 KiB. This has room for 64 MiB. */
const etcdResponseLimitBytes = 65 * 1024 * 1024;

/**
 * Disables retries in the channel, because only the caller can decide whether a retry is safe. Each channel has its own
 * connection, which is pinged while a call is running.
 */
const channelOptions: ChannelOptions = {
  'grpc.enable_retries': 0,
  'grpc.service_config_disable_resolution': 1,
  'grpc.use_local_subchannel_pool': 1,
  'grpc.enable_http_proxy': 0,
  'grpc.initial_reconnect_backoff_ms': 50,
  'grpc.max_reconnect_backoff_ms': 100,
  'grpc.keepalive_time_ms': connectionLimits.pingMs,
  // A ping waits behind all data on a slow link.
  'grpc.keepalive_timeout_ms': 120_000,
  // With the default of 64 KiB, a follower receives less in a round trip than a busy leader appends.
  'grpc-node.flow_control_window': 4 * 1024 * 1024,
  'grpc.max_send_message_length': receiveLimitBytes,
};

/**
 * grpc-js starts to connect one tick after a call, even if the channel was closed meanwhile. Without a second `close`, such a channel
 * keeps its connection, or tries to connect for as long as the process runs.
 */
export class ClosableClient extends Client {
  /** How `byte-stream.ts` connects. Undefined if the channel has interceptors or rare pings, which that transport does not offer. */
  route: CredentialsWithinLimits | undefined;
  /** Set by `byte-stream.ts`, whose code clerks do not load. */
  direct: DirectChannel | undefined;
  link: SlowLink | undefined;
  isClosed = false;

  override close(): void {
    this.isClosed = true;
    this.direct?.close();
    super.close();
    setImmediate(() => super.close());
  }
}

const linkOf = (channel: Client): SlowLink | undefined =>
  channel instanceof ClosableClient ? channel.link : undefined;

/** etcd closes the connection of a client that pings more often than every 5 s. */
const rarePings: ChannelOptions = { 'grpc.keepalive_time_ms': 15_000, 'grpc.keepalive_timeout_ms': 20_000 };

function channelWith(
  credentials: CredentialsWithinLimits,
  interceptors: readonly Interceptor[],
  limitBytes = responseLimitBytes,
): ClosableClient {
  const { address, dialer, detectsSilence } = credentials;
  const channel = new ClosableClient(channelTarget(address), credentials, {
    ...channelOptions,
    ...(!detectsSilence && rarePings),
    'grpc.max_receive_message_length': limitBytes,
    [lookupOption]: dialer.lookup,
    interceptors: [...interceptors],
  });
  channel.link = new SlowLink(() => connectionOf(channel, detectsSilence), realClock, credentials.onSlowLink);
  if (detectsSilence && interceptors.length === 0) channel.route = credentials;
  return channel;
}

/** Opens a channel, which connects on the first call. Without `tls`, it is not encrypted. */
export const openChannel = (
  address: Address,
  interceptors: readonly Interceptor[] = [],
  tls?: ConnectionTls,
  onSocket?: OnSocket,
): Client => channelWith(new CredentialsWithinLimits(address, tls, onSocket), interceptors);

/** As `openChannel`, for a caller that makes only one attempt on it, which must also reach a distant peer. */
export function openSingleUseChannel(
  address: Address,
  interceptors: readonly Interceptor[] = [],
  tls?: ConnectionTls,
): Client {
  const credentials = new CredentialsWithinLimits(address, tls);
  credentials.connectMs = connectionLimits.farConnectMs;
  credentials.mayBeFar = true;
  return channelWith(credentials, interceptors);
}

/** As `openChannel`, but with rare pings: for a member of etcd, or a caller that detects silence itself. */
export function openQuietChannel(
  address: Address,
  interceptors: readonly Interceptor[] = [],
  tls?: ConnectionTls,
): Client {
  return channelWith(quietCredentials(address, tls), interceptors);
}

/** As `openQuietChannel`, for a migration, which must accept longer responses from etcd than Synod ever sends. */
export function openEtcdChannel(
  address: Address,
  interceptors: readonly Interceptor[] = [],
  tls?: ConnectionTls,
): Client {
  return channelWith(quietCredentials(address, tls), interceptors, etcdResponseLimitBytes);
}

function quietCredentials(address: Address, tls: ConnectionTls | undefined): CredentialsWithinLimits {
  const credentials = new CredentialsWithinLimits(address, tls, undefined, false);
  credentials.connectMs = connectionLimits.farConnectMs;
  return credentials;
}

function routingMetadata(clusterId: string | undefined, isDirect: boolean): Metadata {
  const metadata = clusterMetadata(clusterId);
  if (isDirect) metadata.set(directKey, 'true');
  return metadata;
}

interface UnaryOptions {
  /** See `directKey`. */
  readonly isDirect?: boolean;
  /** Receives the hash of the members' addresses after each call that has `onLeader`. */
  readonly onMembers?: (hash: number) => void;
}

export function unaryCall<Request, Reply>(
  channel: Client,
  method: Pick<MethodDefinition<Request, Reply>, 'path' | 'requestSerialize' | 'responseDeserialize'>,
  { isDirect = false, onMembers }: UnaryOptions = {},
): Call<Request, Reply> {
  /** Shared by consecutive calls for one cluster. */
  let metadata = routingMetadata(undefined, isDirect);
  let metadataFor: string | undefined;
  const attempt: Call<Request, Reply> = (
    request,
    { timeoutMs, signal, clusterId, requestId, session, onLeader, onHeld },
  ) =>
    new Promise((resolve, reject) => {
      if (signal?.aborted) {
        reject(
          new CallError({ code: 'CANCELLED', reason: 'UNKNOWN', message: 'cancelled before it was sent' }),
        );
        return;
      }
      const cancel = () => call.cancel();
      const finish = (error: ServiceError | null, reply?: Reply) => {
        signal?.removeEventListener('abort', cancel);
        if (error !== null) reject(fromServiceError(error));
        else if (reply !== undefined) resolve(reply);
      };
      if (clusterId !== metadataFor)
        [metadata, metadataFor] = [routingMetadata(clusterId, isDirect), clusterId];
      const call = channel.makeUnaryRequest(
        method.path,
        method.requestSerialize,
        method.responseDeserialize,
        request,
        withEntry(withEntry(metadata, requestIdKey, requestId), sessionKey, session),
        { deadline: deadlineIn(timeoutMs) },
        finish,
      );
      signal?.addEventListener('abort', cancel);
      if (onLeader === undefined) return;
      call.on('status', ({ metadata }: StatusObject) => {
        const leader = leaderOf(metadata);
        if (leader !== undefined) onLeader(leader);
        onMembers?.(membersOf(metadata));
        const heldPrefix = heldPrefixOf(metadata);
        if (heldPrefix !== undefined) onHeld?.(heldPrefix);
      });
    });
  const link = linkOf(channel);
  return link === undefined ? attempt : waitingForLink(attempt, link);
}

function withEntry(metadata: Metadata, key: string, value: string | undefined): Metadata {
  if (value === undefined) return metadata;
  const extended = metadata.clone();
  extended.set(key, value);
  return extended;
}

const isServiceError = (error: unknown): error is ServiceError =>
  error instanceof Error && 'code' in error && 'details' in error;

/** Leaving the iteration early cancels the call. */
export const streamCall = <Request, Reply>(
  channel: Client,
  method: MethodDefinition<Request, Reply>,
): StreamCall<Request, Reply> =>
  async function* (request, { signal, onDelay }) {
    const { path, requestSerialize, responseDeserialize } = method;
    const checkLink = (): void => {
      if ((linkOf(channel)?.lastSeenMsAgo() ?? Infinity) <= linkCheckMs) onDelay?.();
    };
    const checks = onDelay && setInterval(checkLink, linkCheckMs);
    try {
      yield* repliesOf(
        () => channel.makeServerStreamRequest(path, requestSerialize, responseDeserialize, request),
        signal,
      );
    } finally {
      clearInterval(checks);
    }
  };

/** Sends some requests, and returns the replies of a stream that stays open. Leaving the iteration early cancels the call. */
export const duplexCall = <Request, Reply>(
  channel: Client,
  { path, requestSerialize, responseDeserialize }: MethodDefinition<Request, Reply>,
  requests: readonly Request[],
  metadata: Metadata,
  signal: CancelSignal | undefined,
  timeoutMs = Infinity,
): AsyncGenerator<Reply> =>
  repliesOf(() => {
    const options = { deadline: deadlineIn(timeoutMs) };
    const serialize = [requestSerialize, responseDeserialize] as const;
    const call = channel.makeBidiStreamRequest(path, ...serialize, metadata, options);
    for (const request of requests) call.write(request);
    return call;
  }, signal);

async function* repliesOf<Reply>(
  open: () => ClientReadableStream<Reply> | ClientDuplexStream<never, Reply>,
  signal: CancelSignal | undefined,
): AsyncGenerator<Reply> {
  const call = open();
  const cancel = () => call.cancel();
  if (signal?.aborted) cancel();
  signal?.addEventListener('abort', cancel);
  try {
    // The types of Node.js iterate a readable stream as `any`.
    for await (const reply of call as AsyncIterable<Reply>) yield reply;
  } catch (error) {
    throw isServiceError(error) ? fromServiceError(error) : toCallError(error);
  } finally {
    signal?.removeEventListener('abort', cancel);
    cancel();
  }
}

/** Returns a function that opens streams of a bidirectional method, for one cluster; see `CallOptions.clusterId`. */
export function streamTo<Sent, Received>(
  channel: Client,
  method: MethodDefinition<Sent, Received>,
  clusterId: string | undefined,
  isDirect = false,
): OpenDuplex<Sent, Received> {
  return streamWith(channel, method, routingMetadata(clusterId, isDirect));
}

export function streamWith<Sent, Received>(
  channel: Client,
  method: MethodDefinition<Sent, Received>,
  metadata: Metadata,
): OpenDuplex<Sent, Received> {
  return ({ onMessage, onEnd }) => {
    const { path, requestSerialize, responseDeserialize } = method;
    const link = linkOf(channel);
    const stream = channel.makeBidiStreamRequest(path, requestSerialize, responseDeserialize, metadata);
    let isOpen = true;
    const close = (error: Error | undefined) => {
      if (isOpen) onEnd(error);
      isOpen = false;
    };
    stream.on('data', (message: Received) => {
      if (isOpen) onMessage(message);
    });
    stream.on('error', (error: ServiceError) => close(fromServiceError(error)));
    stream.on('end', () => close(undefined));
    return {
      send: (message) => {
        link?.measure();
        stream.write(message);
      },
      linkDelay: link,
      get pendingBytes() {
        return stream.writableLength;
      },
      end: (error) => {
        isOpen = false;
        if (error === undefined) stream.end();
        else stream.cancel();
      },
    };
  };
}
