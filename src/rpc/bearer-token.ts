import { InterceptingCall, type Interceptor } from '@grpc/grpc-js';
import { formatAddress, isLoopback, type Address } from './address.js';

/**
 * Sends a token with each call to an address.
 * @throws RangeError if the token could not be sent, or would be sent over a network without encryption
 */
export function bearerToken(token: string, address: Address, isEncrypted: boolean): Interceptor {
  // The messages do not contain the token, because they are logged.
  if (!/^[\x21-\x7e]+$/.test(token))
    throw new RangeError('a token must consist of one or more visible ASCII characters');
  if (!isEncrypted && !isLoopback(address)) {
    throw new RangeError(`cannot send a token to ${formatAddress(address)}: the connection is not encrypted`);
  }
  return (options, nextCall) =>
    new InterceptingCall(nextCall(options), {
      start: (metadata, listener, next) => {
        // Calls share their metadata.
        const withToken = metadata.clone();
        withToken.set('authorization', `Bearer ${token}`);
        next(withToken, listener);
      },
    });
}
