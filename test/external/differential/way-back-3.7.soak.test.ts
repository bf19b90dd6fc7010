import { etcdVersions } from '../../support/etcd-versions.js';
import { describeWayBack } from './way-back.js';

describeWayBack(etcdVersions['3.7']);
