/**
 * A proxy between one client and one member. It decrypts the bytes to find a certain write, but does not speak HTTP/2, so pings and
 * streams behave as on a direct connection.
 */
import { once } from 'node:events';
import { createServer, type Server, type Socket } from 'node:net';
import { connect, TLSSocket, type SecureContext } from 'node:tls';

/** The write whose response is to be lost. */
export interface Loss {
  /** Text that only this write contains. */
  readonly marker: string;
  /** Until it is, the client must get its responses, such as the refusal of a token or of a path. */
  readonly isExecuted: () => Promise<boolean>;
}

const ALPNProtocols = ['h2'];

export class Gate {
  /** A gate without a target closes each new connection. */
  target: string | undefined;
  /** Counts the connections that were opened and the pieces of data that were sent towards the target. */
  arrivals = 0;
  /** Whether a response was withheld since the last call of `withhold`. */
  hasWithheld = false;
  #loss: Loss | undefined;
  readonly #connections = new Set<Socket>();
  readonly #muted = new Set<Socket>();
  readonly #server: Server;

  private constructor(private readonly secureContext: SecureContext) {
    this.#server = createServer({ noDelay: true }, (socket) => this.#accept(socket));
  }

  /** The context has a certificate that the clients accept, and trusts the members. */
  static async open(secureContext: SecureContext): Promise<Gate> {
    const gate = new Gate(secureContext);
    await once(gate.#server.listen(0, '127.0.0.1'), 'listening');
    return gate;
  }

  get address(): string {
    const address = this.#server.address();
    if (address === null || typeof address === 'string') throw new Error('the gate is closed');
    return `127.0.0.1:${address.port}`;
  }

  /** Once the write is executed, no connection that has carried it receives anything. Their requests still reach the member. */
  withhold(loss: Loss): void {
    this.#loss = loss;
    this.hasWithheld = false;
  }

  /** Breaks the connections whose responses were withheld. */
  release(): void {
    this.#loss = undefined;
    for (const socket of this.#muted) socket.destroy();
  }

  /** Breaks all connections, and leads new ones to the target. */
  redirect(target: string | undefined): void {
    this.target = target;
    for (const socket of this.#connections) socket.destroy();
  }

  close(): void {
    this.redirect(undefined);
    this.#server.close();
  }

  #accept(socket: Socket): void {
    if (this.target === undefined) {
      socket.destroy();
      return;
    }
    this.arrivals += 1;
    const { hostname: host, port } = new URL(`https://${this.target}`);
    const member = connect({
      host,
      port: Number(port),
      ALPNProtocols,
      secureContext: this.secureContext,
    }).setNoDelay();
    this.#connections.add(member);
    member.on('close', () => {
      this.#connections.delete(member);
      this.#muted.delete(member);
      socket.destroy();
    });
    socket.on('close', () => member.destroy());
    for (const each of [socket, member]) each.on('error', () => member.destroy());
    // A hung member completes no handshake, so the gate must not do so in its place.
    member.once('secureConnect', () => {
      this.#forward(
        new TLSSocket(socket, { isServer: true, ALPNProtocols, secureContext: this.secureContext }),
        member,
      );
    });
  }

  #forward(client: TLSSocket, member: TLSSocket): void {
    let previous: Buffer = Buffer.alloc(0);
    let carried: Loss | undefined;
    for (const event of ['error', 'end', 'close']) client.on(event, () => member.destroy());
    client.on('data', (chunk: Buffer) => {
      this.arrivals += 1;
      // The marker can lie across two pieces.
      if (this.#loss && Buffer.concat([previous, chunk]).includes(this.#loss.marker)) carried = this.#loss;
      previous = chunk;
      member.write(chunk);
    });
    const forwardResponses = async () => {
      for await (const chunk of member as AsyncIterable<Buffer>) {
        const isLost = carried !== undefined && carried === this.#loss && (await carried.isExecuted());
        if (isLost && carried === this.#loss) this.#muted.add(member);
        if (this.#muted.has(member)) this.hasWithheld = true;
        else client.write(chunk);
      }
    };
    forwardResponses().catch(() => member.destroy());
  }
}
