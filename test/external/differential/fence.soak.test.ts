import { programOf } from '../../support/etcd-members.js';
import { describeFence } from './fence.js';

describeFence('3.7', programOf('etcd', 'etcd'), programOf('etcd', 'etcdutl'));
