/** Each function changes the usual machine in one way. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Machine } from './machine.js';
import { pathOf } from './programs.js';

/** The new network has no route to the registry, so the build comes first. */
async function enterNetwork(machine: Machine, setup: string): Promise<void> {
  await machine.run('make build');
  const hostsPath = join(machine.home, 'hosts');
  writeFileSync(hostsPath, '127.0.0.1 localhost laptop\n::1 localhost\n');
  await machine.enter(
    ['--net', '--mount'],
    `mount --bind ${hostsPath} /etc/hosts\nip link set lo up\n${setup}`,
  );
  machine.loopbackNames.push('laptop');
}

const withAddress = (address: string): string =>
  `ip link add name eth0 up type veth peer name cable\nip link set cable up\nip address add ${address} dev eth0`;

const npmSettings = `
omit[]=dev
omit[]=optional
bin-links=false
engine-strict=true
package-lock=false
legacy-peer-deps=true
install-strategy=nested
location=global
prefix=~/.npm-global
loglevel=silent
`;

export const habits = {
  /** Like every row, it has no root. */
  usual: () => undefined,
  root: (machine) => machine.enter([], 'true'),
  'no-git': (machine) => machine.run('rm -rf .git'),
  'no-home': (machine) => void (machine.variables['HOME'] = '/nonexistent'),
  spaces: (machine) => machine.moveCheckout('My Projects/synod (1)'),
  'odd-path': (machine) => machine.moveCheckout("Zoë's files/C# & 100%25/synod [old]"),
  /** Node.js raises the soft limit, which is the default of macOS, to the hard one. */
  'few-descriptors': (machine) => void machine.wrappers.push(pathOf('prlimit'), '--nofile=256:1024'),
  /** npm itself cannot fill its cache with so few. */
  'fewest-descriptors': async (machine) => {
    await machine.run('npm ci --ignore-scripts');
    machine.wrappers.push(pathOf('prlimit'), '--nofile=256');
  },
  'no-ipv4': (machine) => enterNetwork(machine, withAddress('fd00::1/64 nodad')),
  'no-ipv6': (machine) =>
    enterNetwork(
      machine,
      `echo 1 > /proc/sys/net/ipv6/conf/default/disable_ipv6\n${withAddress('10.0.0.1/24')}`,
    ),
  'ipv6-disabled': (machine) =>
    enterNetwork(machine, `echo 1 > /proc/sys/net/ipv6/conf/all/disable_ipv6\n${withAddress('10.0.0.1/24')}`),
  offline: (machine) => enterNetwork(machine, ''),
  /** As on Alpine, which also has no bash. */
  busybox: async (machine) => {
    const busybox = pathOf('busybox');
    await machine.run(`${busybox} --install -s "$BIN"`, { BIN: machine.bin });
    await machine.enter(['--mount'], `mount --bind /dev/null /bin/bash\nmount --bind ${busybox} /bin/sh`);
    machine.variables['PATH'] = machine.bin;
  },
  /** A tool that is never started cannot differ on another system. */
  'no-tools': (machine) => {
    machine.link('sh', '/bin/sh');
    machine.variables['PATH'] = machine.bin;
  },
  production: (machine) => void (machine.variables['NODE_ENV'] = 'production'),
  variables: async (machine) => {
    // macOS has a folder of 49 characters there, and 4 fewer for the path of a socket.
    const temporary = join(machine.home, 'T ').padEnd(52, 'x');
    await machine.run('mkdir "$FOLDER"', { FOLDER: temporary });
    // The proxy is a closed port, so that a connection through it fails.
    const proxy = 'http://127.0.0.1:1';
    const registry = new URL(machine.variables['npm_config_registry']!).hostname;
    Object.assign(machine.variables, {
      ...{ TMPDIR: `${temporary}/`, TZ: 'Asia/Kathmandu', LANG: 'tr_TR.UTF-8', LC_ALL: 'tr_TR.UTF-8' },
      ...{ http_proxy: proxy, https_proxy: proxy, npm_config_noproxy: registry },
      ...{
        FORCE_COLOR: '1',
        CLICOLOR_FORCE: '1',
        COLUMNS: '60',
        CDPATH: `.:${machine.home}`,
        MAKEFLAGS: '-j8',
      },
      ...{ NODE_ENV: 'test', NODE_OPTIONS: '--max-old-space-size=8192 --enable-source-maps', CI: 'true' },
      ...{ ETCDCTL_API: '3', OTEL_SERVICE_NAME: 'shop', PORT: '3000', HOST: 'laptop', GOFLAGS: '-mod=mod' },
    });
  },
  'npm-settings': (machine) => writeFileSync(join(machine.home, '.npmrc'), npmSettings),
} satisfies Record<string, (machine: Machine) => unknown>;
