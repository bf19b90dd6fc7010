import type { ServerCall } from '../../src/grpc-server/call.js';
import { statusCode } from '../../src/grpc-server/status-code.js';

/** Returns the call with some of its members replaced, for the `wrap` of an injected fault. */
export const overriding = <Call extends object>(call: Call, members: Partial<Call>): Call =>
  new Proxy(call, {
    get: (_, name) => {
      if (name in members) return Reflect.get(members, name) as unknown;
      const member: unknown = Reflect.get(call, name);
      return typeof member === 'function' ? (member.bind(call) as unknown) : member;
    },
    set: (_, name, value) => Reflect.set(name in members ? members : call, name, value),
  });

/** Ends a call with UNAVAILABLE. Its handler learns of that in a later turn, as if the client had disconnected. */
export function breakCall(call: ServerCall, message: string, onCancel = call.onCancel): void {
  call.end({ code: statusCode.unavailable, message });
  if (onCancel !== undefined) process.nextTick(onCancel);
}
