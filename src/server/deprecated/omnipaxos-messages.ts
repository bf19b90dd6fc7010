import type { AcceptSync, Compacted, Message, Promised } from '../../engines/omnipaxos/messages.js';
import type { Exchange } from '../../engines/omnipaxos/service.js';
import { fromEnvelope, toHeader, type GivenEnvelope, type ReceivedEnvelope } from './header.js';

export interface ReceivedPromise extends Promised {
  /** The name of `isIntact` in the first release. */
  readonly counted: boolean;
}

type GivenMessage =
  | Exclude<Message, Promised | AcceptSync>
  | (Omit<Promised, 'isIntact'> & { readonly isIntact?: boolean; readonly counted?: boolean })
  | (Omit<AcceptSync, 'acceptsSubmissions'> & { readonly acceptsSubmissions?: boolean })
  | (Omit<Compacted, 'kind'> & { readonly kind: 'behind' });

/** Messages that a program supplies, in the form of any release. */
export type GivenExchange = GivenEnvelope<readonly GivenMessage[]>;
export type ReceivedExchange = ReceivedEnvelope<readonly (Exclude<Message, Promised> | ReceivedPromise)[]>;

export const fromPromise = (promise: Promised): ReceivedPromise => ({
  ...promise,
  counted: promise.isIntact,
});

function toMessage(message: GivenMessage): Message {
  if (message.kind === 'behind') return { ...message, kind: 'compacted' };
  if (message.kind === 'accept-sync')
    return { ...message, acceptsSubmissions: message.acceptsSubmissions ?? false };
  if (message.kind !== 'promise') return message;
  // The promise of a damaged log must not count, whichever name says so.
  const { isIntact, counted } = message;
  return { ...message, isIntact: (isIntact ?? counted ?? false) && counted !== false };
}

export const toExchange = ({ header, body }: GivenExchange): Exchange => ({
  header: toHeader(header),
  body: body.map(toMessage),
});

export const fromExchange = ({ header, body }: Exchange): ReceivedExchange =>
  fromEnvelope({
    header,
    body: body.map((message) => (message.kind === 'promise' ? fromPromise(message) : message)),
  });
