import type { BackupLink } from '../engines/primary-backup/messages.js';
import { CallError } from '../rpc/call-error.js';

/** Whether no primary/backup server has processed the call at this address. */
const isWrongAddress = (error: unknown): boolean =>
  error instanceof CallError &&
  (error.code === 'UNIMPLEMENTED' || (error.code === 'UNAVAILABLE' && error.reason === 'UNKNOWN'));

/**
 * Reaches a primary/backup server that listens for other servers either at its peer address or, with `--peer-listen`, only at its address
 * for clients. A call that finds no server fails, and the caller's retry uses the other link.
 */
export function eitherLink(first: BackupLink, openSecond: () => BackupLink): BackupLink {
  let second: BackupLink | undefined;
  let current = first;
  let isClosed = false;
  const onFailure = (used: BackupLink, error: unknown): never => {
    if (used === current && !isClosed && isWrongAddress(error))
      current = used === first ? (second ??= openSecond()) : first;
    throw error;
  };
  const call = <Reply>(send: (link: BackupLink) => Promise<Reply>, used = current): Promise<Reply> =>
    send(used).catch((error: unknown) => onFailure(used, error));
  return {
    forward: (message, options) => call((link) => link.forward(message, options)),
    execute: (commands, options) => call((link) => link.execute(commands, options)),
    pullState: async function* (senderView, options) {
      const used = current;
      try {
        yield* used.pullState(senderView, options);
      } catch (error) {
        onFailure(used, error);
      }
    },
    close: () => {
      isClosed = true;
      first.close();
      second?.close();
    },
  };
}
