import type {
  CallFault,
  CallStatus,
  MetadataEntry,
  MethodHandler,
  ServerCall,
  StreamReceiver,
} from './call.js';
import type { MessagePart } from './message-parts.js';
import { statusCode } from './status-code.js';

const lost: CallStatus = {
  code: statusCode.unavailable,
  message: 'the request was dropped by an injected fault',
};

/** A handler that suffers the fault before or after the real one. */
export function withFault(real: MethodHandler, fault: CallFault): MethodHandler {
  const handler = fault.wrap?.(real) ?? real;
  return handler.request === 'single'
    ? {
        ...handler,
        handle: (message, call) => start(call, fault, (faulty) => handler.handle(message, faulty)),
      }
    : { ...handler, open: (call) => new DelayedReceiver(call, fault, handler.open) };
}

function start(call: ServerCall, { delayMs, lost: part }: CallFault, run: (call: ServerCall) => void): void {
  const begin = () => {
    call.onCancel = undefined;
    if (part === 'request') call.end(lost);
    else run(part === 'reply' ? new ReplylessCall(call) : call);
  };
  if (delayMs === undefined) {
    begin();
    return;
  }
  const timer = setTimeout(begin, delayMs);
  call.onCancel = () => clearTimeout(timer);
}

/** Keeps what arrives before the real handler starts. */
class DelayedReceiver implements StreamReceiver {
  private receiver: StreamReceiver | undefined;
  private readonly early: ((receiver: StreamReceiver) => void)[] = [];

  constructor(call: ServerCall, fault: CallFault, open: (call: ServerCall) => StreamReceiver) {
    start(call, fault, (faulty) => {
      const receiver = open(faulty);
      this.receiver = receiver;
      for (const deliver of this.early) deliver(receiver);
    });
  }

  readonly onMessage = (message: Buffer): void => this.deliver((receiver) => receiver.onMessage(message));
  readonly onHalfClose = (): void => this.deliver((receiver) => receiver.onHalfClose());

  private deliver(event: (receiver: StreamReceiver) => void): void {
    if (this.receiver === undefined) this.early.push(event);
    else event(this.receiver);
  }
}

/** A call that fails instead of sending anything. */
class ReplylessCall implements ServerCall {
  constructor(private readonly call: ServerCall) {}

  get path(): string {
    return this.call.path;
  }

  get metadata(): ServerCall['metadata'] {
    return this.call.metadata;
  }

  get socket(): ServerCall['socket'] {
    return this.call.socket;
  }

  get flow(): ServerCall['flow'] {
    return this.call.flow;
  }

  get onCancel(): (() => void) | undefined {
    return this.call.onCancel;
  }

  set onCancel(callback: (() => void) | undefined) {
    this.call.onCancel = callback;
  }

  whenTaken(send: () => void): void {
    send();
  }

  sendMetadata(_metadata: readonly MetadataEntry[]): void {
    // Lost with the reply.
  }

  send(_message: Uint8Array, _onSent?: () => void): boolean {
    const { onCancel } = this.call;
    this.call.end(lost);
    // The handler has not ended the call. It expects no callback while it sends.
    if (onCancel !== undefined) queueMicrotask(onCancel);
    return true;
  }

  sendMessagePart({ bytes }: MessagePart): void {
    this.send(bytes);
  }

  end(_status: CallStatus): void {
    this.call.end(lost);
  }

  reply(_message: Uint8Array): void {
    this.call.end(lost);
  }
}
