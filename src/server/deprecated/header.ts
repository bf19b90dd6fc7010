import type { Envelope, Header } from '../../replicated-log/header.js';
import type { Slot } from '../../replicated-log/ids.js';

/** A header that a program receives. */
export interface ReceivedHeader extends Header {
  /** @deprecated Use `decidedThrough`. */
  readonly learnedThrough: Slot | undefined;
}

/** A header that a program supplies, with either name. */
export interface GivenHeader extends Omit<Header, 'decidedThrough'> {
  readonly decidedThrough?: Slot | undefined;
  /** The name of `decidedThrough` in the first release. */
  readonly learnedThrough?: Slot | undefined;
}

export interface ReceivedEnvelope<Body> {
  readonly header: ReceivedHeader;
  readonly body: Body;
}

export interface GivenEnvelope<Body> {
  readonly header: GivenHeader;
  readonly body: Body;
}

/** The value that both names had in a received header. A program that changes a copy of the header sets only the name that it knows. */
const received = Symbol('received');

export function toHeader({ learnedThrough, decidedThrough, ...rest }: GivenHeader): Header {
  const isChanged = learnedThrough !== Reflect.get(rest, received);
  return { ...rest, decidedThrough: isChanged ? learnedThrough : decidedThrough };
}

export const toEnvelope = <Body>({ header, body }: GivenEnvelope<Body>): Envelope<Body> => ({
  header: toHeader(header),
  body,
});

export function fromEnvelope<Body>({ header, body }: Envelope<Body>): ReceivedEnvelope<Body> {
  const added = { learnedThrough: header.decidedThrough, [received]: header.decidedThrough };
  return { header: { ...header, ...added }, body };
}
