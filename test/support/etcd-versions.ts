import { resolve } from 'node:path';
import { programOf } from './etcd-members.js';

/** The command lines of one version of etcd. It also serves as the options of `etcdMembers`. */
export interface EtcdVersion {
  readonly name: string;
  readonly program: readonly string[];
  /** The program that has `snapshot restore`. */
  readonly restorer: readonly string[];
}

const builtFromModule = (name: string): EtcdVersion => ({
  name,
  program: [resolve('build/etcd', name, 'etcd')],
  restorer: [resolve('build/etcd', name, 'etcdutl')],
});

/** The runner builds 3.5 and 3.6 only for the files `*.soak.test.ts` below test/external/differential/, whose folder etcd/ pins them. */
export const etcdVersions = {
  '3.4': { name: '3.4', program: ['/usr/bin/etcd'], restorer: ['/usr/bin/etcdctl'] },
  '3.5': builtFromModule('3.5'),
  '3.6': builtFromModule('3.6'),
  '3.7': { name: '3.7', program: programOf('etcd', 'etcd'), restorer: programOf('etcd', 'etcdutl') },
} satisfies Record<string, EtcdVersion>;
