import { expect } from 'chai';
import { spawnSync } from 'node:child_process';
import { linesIn } from '../../../system/linux/docs/pages.js';
import { hangLimitMs } from '../../../support/run-settings.js';

export const guide = (heading: string): string[] => linesIn('docs/start/install.md', heading);

/** Starts a member in the background, and waits until it serves. Fails if it exits. */
export const serving = (command: string): string =>
  `${command} &> started & until grep -qs '"event":"serving"' started; do kill -0 $!; sleep 0.1; done`;

/** Runs a script with its own network, processes, /opt and /usr/local/bin, where `node` fails. Returns its standard output. */
export function runOnNewMachine(cwd: string, tree: string, lines: readonly string[]): string {
  const script = [
    'ip link set lo up',
    'for folder in /opt /usr/local/bin; do mount -t tmpfs tmpfs $folder; done',
    'ln -s /bin/false /usr/local/bin/node',
    ...lines,
  ].join('\n');
  const words = ['-rmnp', '--kill-child', '--mount-proc', 'bash', '--norc', '-ec', script];
  const { status, stdout, stderr } = spawnSync('unshare', words, {
    cwd,
    env: {
      PATH: '/usr/local/bin:/usr/sbin:/usr/bin',
      tree,
      ETCDCTL_COMMAND_TIMEOUT: '1m',
      ETCDCTL_DIAL_TIMEOUT: '1m',
    },
    encoding: 'utf8',
    timeout: hangLimitMs,
    killSignal: 'SIGKILL',
  });
  expect(status, stdout + stderr).to.equal(0);
  return stdout;
}
