import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { etcd } from './etcd.js';
import { grpcEcho } from './grpc-echo.js';
import { buildGoProgram, run } from './programs.js';
import { engines, etcdPaths, synod } from './synod.js';
import type { System } from './system.js';
import type { Workspace } from './workspace.js';

export const systemNames = [
  ...engines,
  'omnipaxos-tls',
  'omnipaxos-etcd',
  'etcd-debian',
  'etcd-current',
  'grpc-js',
] as const;
export type SystemName = (typeof systemNames)[number];

function findEtcd(workspace: Workspace, program: string, advice: string): System {
  const version =
    /^etcd Version: (\S+)/.exec(run(program, ['--version'], advice))?.[1] ?? 'of unknown version';
  return etcd(workspace, program, version);
}

/** @throws MissingProgramError */
export function selectSystem(workspace: Workspace, name: SystemName, checkout: string): System {
  switch (name) {
    case 'omnipaxos':
    case 'paxos':
      return synod(workspace, { name, engine: name, checkout });
    case 'omnipaxos-tls':
      return synod(workspace, {
        name: 'omnipaxos with TLS',
        engine: 'omnipaxos',
        checkout,
        isEncrypted: true,
      });
    case 'omnipaxos-etcd':
      return synod(workspace, { name: etcdApiName, engine: 'omnipaxos', checkout, paths: etcdPaths });
    case 'etcd-debian':
      return findEtcd(workspace, 'etcd', "install Debian's package etcd-server");
    case 'etcd-current':
      return findEtcd(workspace, buildGoProgram('etcd'), 'go build wrote no program');
    case 'grpc-js':
      return grpcEcho(workspace);
  }
}

export const etcdApiName = 'omnipaxos, etcd API';

export const baselineName = (name: string): string => `${name} (baseline)`;

/** The same system from the build of another checkout, or undefined if a baseline does not apply to it. */
export function selectBaseline(workspace: Workspace, name: SystemName, checkout: string): System | undefined {
  const isEngine = engines.some((engine) => engine === name);
  // Older versions do not have the etcd API.
  const isEtcdApi = name === 'omnipaxos-etcd' && existsSync(join(checkout, 'build/gen/etcdserverpb'));
  if (!isEngine && !isEtcdApi) return undefined;
  const system = selectSystem(workspace, name, checkout);
  return { ...system, name: baselineName(system.name) };
}
