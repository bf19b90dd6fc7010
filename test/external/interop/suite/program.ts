/**
 * Each language has a small program that turns lines into calls of its client, and judges nothing. It starts as
 * `PROGRAM ENDPOINTS CA_FILE USER PASSWORD`, runs its requests concurrently, and exits at the end of its input.
 *
 * A request is `ID VERB WORDS…`. It ends with `ID ok WORDS…`, with `ID unknown MESSAGE` if the client reports an unknown outcome, or with
 * `ID failed MESSAGE`. Calls have a deadline of 120 s, except for a watch and the wait of a campaign.
 *
 *     put KEY VALUE                        ok
 *     delete KEY                           ok COUNT
 *     list PREFIX                          ok REVISION (KEY VALUE MOD_REVISION)…
 *     txn KEY MOD_REVISION (KEY VALUE)…    ok true|false; puts the pairs if the first key has that revision
 *     watch PREFIX REVISION                `ID event put KEY VALUE REVISION` or `ID event delete KEY REVISION` for each change
 *     campaign NAME VALUE TTL              ok, once it leads
 *     resign CAMPAIGN_ID                   ok, once it has resigned and revoked its lease
 */
import { spawn, type ChildProcessWithoutNullStreams } from 'node:child_process';
import { join } from 'node:path';
import { createInterface } from 'node:readline';

export interface Language {
  readonly name: string;
  readonly commandLine: readonly string[];
  /** Whether the program lacks `watch`, `campaign` and `resign`. */
  readonly onlyWrites?: boolean;
}

const languages: readonly Language[] = [
  { name: 'clerk', commandLine: [process.execPath, join(import.meta.dirname, 'clerk-program.js')] },
  { name: 'go', commandLine: ['build/clients/go/suite'] },
  { name: 'python', commandLine: ['build/clients/python/suite'] },
  {
    name: 'java',
    commandLine: [
      'java',
      '-XX:TieredStopAtLevel=1',
      '-cp',
      'build/clients/java:build/interop/java/lib/*',
      'Suite',
    ],
    onlyWrites: true,
  },
];

/** Returns the languages that SYNOD_CLIENTS lists, or all. */
export function selectedLanguages(): readonly Language[] {
  const known = languages.map(({ name }) => name);
  return (process.env['SYNOD_CLIENTS']?.split(',') ?? known).map((name) => {
    const language = languages[known.indexOf(name)];
    if (language === undefined) throw new Error(`SYNOD_CLIENTS must list some of ${known.join()}`);
    return language;
  });
}

export interface Response {
  readonly id: string;
  readonly outcome: 'ok' | 'failed' | 'unknown';
  readonly words: readonly string[];
}

interface PendingRequest {
  readonly text: string;
  readonly resolve: (response: Response) => void;
  readonly onEvent: ((event: string) => void) | undefined;
}

const keptErrorCharacters = 4000;

export class Program {
  /** Says how the program has broken the protocol, for instance by its exit. */
  breach: string | undefined;
  readonly #child: ChildProcessWithoutNullStreams;
  readonly #exited: Promise<void>;
  readonly #pending = new Map<string, PendingRequest>();
  #lastId = 0;
  #stderr = '';

  constructor([path = '', ...words]: readonly string[]) {
    this.#child = spawn(path, words);
    this.#child.on('error', (error) => (this.breach ??= `${error.message}; run make clients`));
    // The exit is reported, so the broken pipe need not be.
    this.#child.stdin.on('error', () => undefined);
    this.#child.stderr.setEncoding('utf8').on('data', (text: string) => {
      this.#stderr = (this.#stderr + text).slice(-keptErrorCharacters);
    });
    createInterface(this.#child.stdout).on('line', (line) => this.#receive(line));
    this.#exited = new Promise((resolve) => {
      this.#child.once('close', (code, signal) => {
        this.breach ??= `the program exited with ${code ?? signal}`;
        resolve();
      });
    });
  }

  /** The open requests and the end of standard error, for the message of a failed test. */
  get state(): string {
    const open = [...this.#pending.values()].map(({ text }) => `  open: ${text}\n`);
    return open.join('') + this.#stderr;
  }

  request(text: string, onEvent?: (event: string) => void): Promise<Response> {
    this.#lastId += 1;
    const id = String(this.#lastId);
    this.#child.stdin.write(`${id} ${text}\n`);
    return new Promise((resolve) => {
      this.#pending.set(id, { text, resolve, onEvent });
    });
  }

  /** Open requests never end. */
  async kill(): Promise<void> {
    this.#pending.clear();
    this.#child.kill('SIGKILL');
    await this.#exited;
  }

  #receive(line: string): void {
    const [id = '', outcome, ...words] = line.trimEnd().split(' ');
    const request = this.#pending.get(id);
    if (outcome === 'event' && request?.onEvent !== undefined) {
      request.onEvent(words.join(' '));
    } else if (request !== undefined && (outcome === 'ok' || outcome === 'failed' || outcome === 'unknown')) {
      this.#pending.delete(id);
      request.resolve({ id, outcome, words });
    } else {
      this.breach ??= `the program printed "${line}"`;
    }
  }
}
