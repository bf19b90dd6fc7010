import { z } from 'zod';

/** Messages from a server process to the `dev` that started it. */
const serverMessage = z.discriminatedUnion('kind', [
  z.object({ kind: z.literal('listening'), address: z.string(), id: z.number().optional() }),
  z.object({
    kind: z.literal('failed'),
    /** A single line. */
    message: z.string(),
  }),
]);

export type ServerMessage = z.infer<typeof serverMessage>;

/** Returns undefined if `value` is not a server message. */
export const parseServerMessage = (value: unknown): ServerMessage | undefined =>
  serverMessage.safeParse(value).data;

/** The message from `dev` to a replica: all peers to which its links are cut. */
const devMessage = z.object({ kind: z.literal('cut-links'), peers: z.array(z.number()) });

export type DevMessage = z.infer<typeof devMessage>;

export const parseDevMessage = (value: unknown): DevMessage | undefined => devMessage.safeParse(value).data;
