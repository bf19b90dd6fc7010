import { readFileSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { freePorts } from './free-ports.js';
import { TestProcess } from './process.js';

export type ProxyName = 'nginx' | 'haproxy';

const accepts = (port: number) =>
  new Promise<boolean>((resolve) => {
    const socket = connect(port, '127.0.0.1', () => resolve(socket.destroy().destroyed));
    socket.on('error', () => resolve(false));
  });

/** Starts a proxy for three members, with the configuration of the manual. */
export async function startProxy(
  name: ProxyName,
  members: readonly string[],
  directory: string,
  edit = (text: string) => text,
) {
  const port = (await freePorts(1))[0]!;
  const address = `127.0.0.1:${port}`;
  const folders = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(
    (kind) => `${kind}_temp_path ${directory};`,
  );
  const configuration = readFileSync('docs/develop/proxies.md', 'utf8')
    .split('```')
    .find((block) => block.startsWith(`${name}\n`))!
    .slice(name.length)
    .replace('127.0.0.1:2379', address)
    .replaceAll(/127\.0\.0\.1:710(\d)/g, (_, number: string) => members[Number(number) - 1]!)
    .replace('http {', `http { access_log off; ${folders.join(' ')}`);
  const file = join(directory, `${port}.conf`);
  writeFileSync(file, edit(configuration));
  const flags =
    name === 'nginx'
      ? ['-e', 'stderr', '-g', `daemon off; master_process off; pid ${file}.pid;`, '-c']
      : ['-db', '-f'];
  const child = new TestProcess([name, ...flags, file], { PATH: `${process.env['PATH']}:/usr/sbin` });
  await child.until('it listens', () => accepts(port));
  return { address, stop: () => child.stop() };
}
