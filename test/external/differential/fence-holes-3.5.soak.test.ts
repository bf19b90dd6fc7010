import { etcdVersions } from '../../support/etcd-versions.js';
import { describeHoles } from './fence-holes.js';

describeHoles(etcdVersions['3.5']);
