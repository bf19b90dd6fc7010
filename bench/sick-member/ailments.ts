import type { ChildProcess } from 'node:child_process';
import type { RoutedHosts } from '../../test/system/linux/network.js';
import type { System } from '../systems/system.js';
import type { Workspace } from '../systems/workspace.js';

export interface Patient {
  readonly system: System;
  readonly process: ChildProcess;
  readonly host: number;
  readonly network: RoutedHosts;
  readonly workspace: Workspace;
}

export interface Ailment {
  readonly title: string;
  readonly valueBytes?: number;
  /** The ailment lasts until this process exits. */
  readonly begin: (patient: Patient) => void;
}

function delaySyncs({ system, process, workspace }: Patient): void {
  // Synod opens its log with O_DSYNC, so a write is its sync.
  const calls = `fsync,fdatasync${system.checkout === undefined ? '' : ',pwrite64'}`;
  const injection = [`--trace=${calls}`, `--inject=${calls}:delay_exit=200ms`];
  workspace.serve('strace', ['-qqf', '--output=/dev/null', `--attach=${process.pid}`, ...injection]);
}

function throttle({ process }: Patient): void {
  setInterval(() => {
    process.kill('SIGSTOP');
    setTimeout(() => process.kill('SIGCONT'), 80);
  }, 100);
}

export const ailments: Readonly<Record<string, Ailment>> = {
  disk: { title: 'Each sync takes 200 ms', begin: delaySyncs },
  cpu: { title: 'Stopped for 80 of each 100 ms', begin: throttle },
  loss: {
    title: 'Loses a fifth of its packets',
    begin: ({ network, host }) => network.losePackets(host, 0.2),
  },
  mtu: {
    title: 'Loses all packets above 1,450 bytes',
    valueBytes: 4000,
    begin: ({ network, host }) => network.loseLargePackets(host, 1450),
  },
  link: {
    title: '2 Mbit/s under 400 kB/s of puts',
    valueBytes: 4000,
    begin: ({ network, host }) => network.limitRate(host, '2mbit'),
  },
};
