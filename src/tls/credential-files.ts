import { errorMessage } from '../runtime/errors.js';
import {
  checkCredentials,
  readPem,
  type CredentialPaths,
  type Credentials,
  type Pem,
} from './credentials.js';

/**
 * Credentials that follow their files. The files are replaced one after the other, so the former content counts until all files
 * match again.
 */
export class CredentialFiles {
  private current: Credentials | undefined;
  private reported: string | undefined;

  /** @param onUnusable called once for each reason why changed files are not used */
  constructor(
    private readonly paths: CredentialPaths,
    private readonly onUnusable: (problem: string) => void = () => undefined,
    /** Content that has no file. Its path is only a name for messages. */
    private readonly given?: Pem,
  ) {}

  /** The result of the last `refresh`. */
  get inUse(): Credentials | undefined {
    return this.current;
  }

  /**
   * Reads the files again, and returns the last usable content: the same object as before if nothing has changed.
   * @throws CredentialsError if there was no usable content yet
   */
  async refresh(): Promise<Credentials> {
    try {
      const pem = await readPem(this.paths, this.given);
      const isSame =
        pem.cert === this.current?.pem.cert &&
        pem.key === this.current?.pem.key &&
        pem.ca === this.current?.pem.ca;
      if (this.current === undefined || !isSame) this.current = checkCredentials(pem, this.paths);
      this.reported = undefined;
    } catch (error) {
      if (this.current === undefined) throw error;
      const problem = errorMessage(error);
      if (problem !== this.reported) this.onUnusable(problem);
      this.reported = problem;
    }
    return this.current;
  }
}
