import { describeFence } from './fence.js';
import { newestEtcd } from './version-cases.js';

describeFence(newestEtcd, 'killed command');
