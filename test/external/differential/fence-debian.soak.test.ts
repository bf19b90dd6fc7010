import { describeFence } from './fence.js';

describeFence('3.4', ['/usr/bin/etcd'], ['/usr/bin/etcdctl']);
