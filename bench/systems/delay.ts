import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import type { Workspace } from './workspace.js';

/** Timers of equal length fire in their order, so the bytes keep theirs. */
function forward(from: Socket, to: Socket, delayMs: number): void {
  from
    .setNoDelay()
    .on('data', (chunk: Buffer) => setTimeout(() => to.write(chunk), delayMs))
    .on('error', () => undefined)
    .on('close', () => setTimeout(() => to.end(), delayMs));
}

/** Returns ports that lead to the given ones with a delay in each direction. Unlike netem, a proxy needs no privileges. */
export async function delayedPorts(
  workspace: Workspace,
  targets: readonly number[],
  delayMs: number,
): Promise<readonly number[]> {
  if (delayMs === 0) return targets;
  const ports = await workspace.freePorts(targets.length);
  for (const [index, target] of targets.entries()) {
    const proxy = createServer((client) => {
      const server = connect(target, '127.0.0.1');
      forward(client, server, delayMs);
      forward(server, client, delayMs);
    });
    await once(proxy.listen(ports[index], '127.0.0.1').unref(), 'listening');
  }
  return ports;
}
