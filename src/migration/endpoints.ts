import { setMaxListeners } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Client, MethodDefinition } from '@grpc/grpc-js';
import { CallError, type CallCode } from '../rpc/call-error.js';
import { unaryCall } from '../rpc/channel.js';
import { describeCallError } from '../rpc/describe-error.js';
import { needsLogin } from '../rpc/login.js';

/** The migration cannot continue. */
export class MigrationError extends Error {
  /** @param code of the call that failed, if one did */
  constructor(
    message: string,
    readonly code?: CallCode,
  ) {
    super(message);
    this.name = 'MigrationError';
  }
}

/** No further attempt would succeed. */
export class Refusal extends MigrationError {}

/** Another move has left the clusters in a state that the message describes, so what this run knows adds nothing. */
export class OtherMove extends Refusal {}

/** The copy is not what its source has. */
export class Mismatch extends MigrationError {}

/** etcd rejects a password with the last one. */
const loginCodes: readonly unknown[] = ['UNAUTHENTICATED', 'PERMISSION_DENIED', 'INVALID_ARGUMENT'];

/** Whether a server has rejected the credentials of a call. No wait would change that. */
export const isLoginRefusal = (error: unknown): error is MigrationError & { readonly code: CallCode } =>
  error instanceof MigrationError && loginCodes.includes(error.code);

const retryMs = 100;
const passingCodes: readonly CallCode[] = ['UNAVAILABLE', 'DEADLINE_EXCEEDED', 'CANCELLED', 'INTERNAL'];

/** The members of one cluster. Every call of a migration is safe to retry, and fails over between them. */
export class Endpoints {
  #index = 0;

  /** @param timeoutMs for each attempt, and for the retries after the first failure */
  constructor(
    readonly name: string,
    private readonly channels: readonly Client[],
    readonly timeoutMs: number,
    readonly signal: AbortSignal,
  ) {}

  /** The same members, for calls that also end with this signal. */
  until(signal: AbortSignal, timeoutMs = this.timeoutMs): Endpoints {
    return new Endpoints(this.name, this.channels, timeoutMs, signal);
  }

  /** Each member by itself, without failover. */
  get members(): Endpoints[] {
    return this.channels.map(
      (channel) =>
        new Endpoints(
          `${this.name} at ${channel
            .getChannel()
            .getTarget()
            .replace(/^\w+:\/*/, '')}`,
          [channel],
          this.timeoutMs,
          this.signal,
        ),
    );
  }

  call<Request, Response>(method: MethodDefinition<Request, Response>, request: Request): Promise<Response> {
    const { timeoutMs, signal } = this;
    return this.retry((channel) => unaryCall(channel, method)(request, { timeoutMs, signal }));
  }

  /** As `call`, without retries. @throws MigrationError */
  callOnce<Request, Response>(
    method: MethodDefinition<Request, Response>,
    request: Request,
  ): Promise<Response> {
    const { timeoutMs, signal } = this;
    return this.until(signal, -1).retry((channel) =>
      unaryCall(channel, method)(request, { timeoutMs, signal }),
    );
  }

  /**
   * Calls every member once, and leaves out those that do not respond.
   * @throws MigrationError if one refuses the call
   */
  async callEach<Request, Response>(
    method: MethodDefinition<Request, Response>,
    request: Request,
  ): Promise<Response[]> {
    const { timeoutMs, signal } = this;
    const responses: Response[] = [];
    const ask = async (channel: Client): Promise<void> => {
      try {
        responses.push(await unaryCall(channel, method)(request, { timeoutMs, signal }));
      } catch (error) {
        signal.throwIfAborted();
        if (!(error instanceof CallError)) throw error;
        if (!passingCodes.includes(error.code)) throw this.#failure(error);
      }
    };
    await Promise.all(this.channels.map(ask));
    return responses;
  }

  /** @param attempt calls `onProgress` to restart the time limit @throws MigrationError */
  async retry<Value>(attempt: (channel: Client, onProgress: () => void) => Promise<Value>): Promise<Value> {
    let endMs: number | undefined;
    let anonymousCalls = 0;
    for (;;) {
      const index = this.#index;
      const channel = this.channels[index % this.channels.length];
      if (channel === undefined) throw new MigrationError(`${this.name} has no endpoint`);
      try {
        return await attempt(channel, () => (endMs = undefined));
      } catch (error) {
        this.signal.throwIfAborted();
        if (!(error instanceof CallError)) throw error;
        const { code, message, retryAfterMs } = error;
        endMs ??= performance.now() + this.timeoutMs;
        // A channel learns from one such failure that authentication has been enabled, as it is when Synod opens.
        if (needsLogin(message) && message.includes('empty')) anonymousCalls += 1;
        const passes =
          passingCodes.includes(code) ||
          retryAfterMs !== undefined ||
          (needsLogin(message) && anonymousCalls <= this.channels.length);
        if (passes) this.#index = index + 1;
        if (!passes || performance.now() > endMs) throw this.#failure(error);
      }
      await sleep(retryMs, undefined, { signal: this.signal });
    }
  }

  #failure({ message, code }: CallError): MigrationError {
    return new MigrationError(`${this.name}: ${describeCallError(message)}`, code);
  }
}

/** Runs `work` with a signal that aborts when it has ended, so that nothing that it has started stays behind. */
export async function withOwnSignal<Value>(
  parent: AbortSignal,
  work: (signal: AbortSignal) => Promise<Value>,
): Promise<Value> {
  const controller = new AbortController();
  const abort = (): void => controller.abort();
  setMaxListeners(0, controller.signal);
  parent.addEventListener('abort', abort);
  if (parent.aborted) abort();
  try {
    return await work(controller.signal);
  } finally {
    parent.removeEventListener('abort', abort);
    abort();
  }
}

const pollMs = 500;

/** Repeats a check until it returns true or the signal aborts. A failure is noted once, and does not end the checks. */
export async function poll(
  check: () => Promise<boolean>,
  onNote: (text: string) => void,
  signal: AbortSignal,
  intervalMs = pollMs,
): Promise<void> {
  let failure: string | undefined;
  for (;;) {
    try {
      if (await check()) return;
      failure = undefined;
    } catch (error) {
      if (!(error instanceof MigrationError)) throw error;
      if (failure !== (error.code ?? error.message)) onNote(error.message);
      failure = error.code ?? error.message;
    }
    await sleep(intervalMs, undefined, { signal });
  }
}
