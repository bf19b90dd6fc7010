import { AsyncLocalStorage } from 'node:async_hooks';
import { randomUUID } from 'node:crypto';
import { InterceptingCall } from '@grpc/grpc-js';
import { ConstantBackoff, handleWhen, retry } from 'cockatiel';
import { isRecoverableError } from 'etcd3';

const requestId = new AsyncLocalStorage();
const repeatedly = retry(handleWhen(isRecoverableError), {
  maxAttempts: 100,
  backoff: new ConstantBackoff(50),
});

/**
 * Options with which etcd3 retries a call until a replica responds. The request id lets the store recognize duplicates, so a write
 * executes once.
 */
export const repeatWrites = {
  faultHandling: {
    global: { execute: (send) => requestId.run(randomUUID(), () => repeatedly.execute(send)) },
  },
  grpcOptions: {
    interceptors: [
      (options, nextCall) => {
        const id = requestId.getStore() ?? randomUUID();
        return new InterceptingCall(nextCall(options), {
          start: (metadata, listener, next) => {
            metadata.set('synod-request-id', id);
            next(metadata, listener);
          },
        });
      },
    ],
  },
};
