import { createConnection, createServer, type Server, type Socket } from 'node:net';

/** A client's connection and the matching one to the target. */
interface Pair {
  readonly client: Socket;
  readonly target: Socket;
  /** Bytes received from the client but not yet forwarded, in order. */
  readonly held: (() => void)[];
}

/** How a cut affects the connections of a relay. */
export type RelayCut =
  /** They stay open, but no bytes are forwarded. */
  | 'silent'
  /** They are closed, and new ones are refused. */
  | 'broken';

/**
 * Forwards connections from one socket path to another. Bytes from clients can be held back, but stay in order. Bytes from
 * the target are forwarded at once.
 */
export class Relay {
  readonly #server: Server;
  readonly #pairs = new Set<Pair>();
  #isSilent = false;
  #isHolding = false;

  private constructor(private readonly targetPath: string) {
    this.#server = createServer((client) => this.#accept(client));
  }

  static async start(path: string, targetPath: string): Promise<Relay> {
    const relay = new Relay(targetPath);
    await new Promise<void>((resolve, reject) => {
      relay.#server.once('error', reject);
      relay.#server.listen(path, resolve);
    });
    return relay;
  }

  /** Stops forwarding in both directions. */
  cut(cut: RelayCut): void {
    this.#isSilent = true;
    if (cut === 'broken') void this.close();
  }

  /** Holds back the bytes from clients until `release`. */
  hold(): void {
    this.#isHolding = true;
  }

  release(): void {
    this.#isHolding = false;
    for (const pair of this.#pairs) this.#pass(pair);
  }

  /** Closes all connections. */
  close(): Promise<void> {
    const closed = new Promise<void>((resolve) => this.#server.close(() => resolve()));
    for (const pair of this.#pairs) this.#end(pair);
    return closed;
  }

  #accept(client: Socket): void {
    const target = createConnection(this.targetPath);
    const pair: Pair = { client, target, held: [] };
    this.#pairs.add(pair);
    client.on('data', (bytes) => {
      pair.held.push(() => target.write(bytes));
      this.#pass(pair);
    });
    client.on('end', () => {
      pair.held.push(() => target.end());
      this.#pass(pair);
    });
    target.on('data', (bytes) => this.#isSilent || client.write(bytes));
    for (const socket of [client, target]) {
      socket.on('error', () => this.#end(pair));
    }
    target.on('close', () => this.#end(pair));
  }

  #pass({ held }: Pair): void {
    if (this.#isHolding) return;
    for (const pass of held.splice(0)) if (!this.#isSilent) pass();
  }

  #end(pair: Pair): void {
    this.#pairs.delete(pair);
    pair.client.destroy();
    pair.target.destroy();
  }
}
