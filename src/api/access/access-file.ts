import { hash } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { errorMessage } from '../../runtime/errors.js';
import { parseJson } from '../../runtime/json-parser.js';
import type { Logger } from '../../runtime/logger.js';
import { decodeText } from '../../runtime/text.js';
import type { Policy } from './policy.js';
import { parsePolicy } from './policy-document.js';

/** The access file cannot be read, or its content is not valid. */
export class AccessFileError extends Error {
  readonly code = 'SYNOD_INVALID_ACCESS_FILE';

  constructor(path: string, cause: unknown) {
    super(`access file ${path}: ${errorMessage(cause)}`, { cause });
    this.name = 'AccessFileError';
  }
}

const checkIntervalMs = 1000;

/** @throws Error */
function versionOf(text: string): { readonly policy: Policy; readonly hash: string } {
  // This parser names the line of a mistake, and rejects a user or role that is defined twice.
  const compact = JSON.stringify(parseJson(text).value);
  return { policy: parsePolicy(compact), hash: hash('sha256', compact).slice(0, 16) };
}

/**
 * The access file of a replica. It is read again every second, because notifications of the operating system miss replaced files
 * and changed symbolic links. A version that is not valid changes nothing.
 */
export class AccessFile {
  policy: Policy;
  /** Of the version that applies, without its white space. */
  hash: string;
  /** Whether the last version was ignored. A user who was removed in it still has access. */
  isOutdated = false;
  /** The text that was read last, valid or not. Undefined if the file could not be read. */
  private text: string | undefined;
  private timer: NodeJS.Timeout | undefined;
  private isClosed = false;

  /** @throws Error if the text is not valid */
  constructor(
    private readonly path: string,
    text: string,
    private readonly logger: Logger,
  ) {
    ({ policy: this.policy, hash: this.hash } = versionOf(text));
    this.text = text;
  }

  /** Starts to read the file again and again. */
  watch(): void {
    this.timer = setTimeout(() => {
      void this.check().finally(() => {
        if (!this.isClosed) this.watch();
      });
    }, checkIntervalMs).unref();
  }

  close(): void {
    this.isClosed = true;
    clearTimeout(this.timer);
  }

  private async check(): Promise<void> {
    const before = this.text;
    try {
      this.text = undefined;
      this.text = decodeText(await readFile(this.path));
      if (this.text === before) return;
      ({ policy: this.policy, hash: this.hash } = versionOf(this.text));
      this.isOutdated = false;
      this.logger.info('access-changed', 'reloaded the access file', { path: this.path });
    } catch (error) {
      this.isOutdated = true;
      // Reported once for each version.
      if (this.text === before) return;
      const { message } = new AccessFileError(this.path, error);
      this.logger.error('access-file-invalid', 'cannot reload the access file; keeping the previous rules', {
        error: message,
      });
    }
  }
}

/** @throws AccessFileError */
export async function openAccessFile(path: string, logger: Logger): Promise<AccessFile> {
  try {
    return new AccessFile(path, decodeText(await readFile(path)), logger);
  } catch (error) {
    throw new AccessFileError(path, error);
  }
}
