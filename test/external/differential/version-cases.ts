import { etcdVersions, type EtcdVersion } from '../../support/etcd-versions.js';
import { inTurn } from '../../support/in-turn.js';

type DeclareTest = (title: string, test: Mocha.AsyncFunc) => void;

/** A case runs with an older etcd only if that can change its outcome. */
export interface VersionCases {
  /** For what only Synod decides. It runs with the newest etcd. */
  readonly itOnce: DeclareTest;
  /** For what etcd 3.4 does in another way than all later versions, such as reporting its users. It also runs with the newest etcd. */
  readonly itAlsoOnOldest: DeclareTest;
}

export const newestEtcd: EtcdVersion = etcdVersions['3.7'];
export const oldestEtcd: EtcdVersion = etcdVersions['3.4'];
/** Synod has no code for 3.5 or 3.6 alone, so they take turns. */
export const olderEtcds: readonly EtcdVersion[] = [
  oldestEtcd,
  ...inTurn([etcdVersions['3.5'], etcdVersions['3.6']]),
];

export function casesOf(version: EtcdVersion): VersionCases {
  const itOn =
    (...versions: EtcdVersion[]): DeclareTest =>
    (title, test) => {
      if (versions.includes(version)) it(title, test);
    };
  return { itOnce: itOn(newestEtcd), itAlsoOnOldest: itOn(oldestEtcd, newestEtcd) };
}
