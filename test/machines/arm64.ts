import { expect } from 'chai';
import { row, type Machine } from './machine.js';
import { debian13, pathOf } from './programs.js';
import { serveWithTls } from './session.js';

/** Returns the command that runs an arm64 program with the libraries of Debian 13. The kernel needs no binfmt handler for it. */
function emulatorOf(machine: Machine): { qemu: string; root: string } {
  const root = machine.add(debian13('arm64', ['nodejs']));
  return { qemu: `${pathOf('qemu-aarch64-static')} -L ${root}`, root };
}

export function armRows(): void {
  row('arm64', async (machine) => {
    const { qemu, root } = emulatorOf(machine);
    const node = `${qemu} ${root}/usr/bin/node`;
    expect((await machine.run(`${node} --print process.arch`)).stdout).to.equal('arm64\n');
    await machine.run('make build');
    await machine.run('npm ci --ignore-scripts --omit=dev --cpu=arm64');
    await serveWithTls(machine, node, `${node} build/src/cli/main.js`);
  });
}
