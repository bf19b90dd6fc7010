import { inTurn } from '../../support/in-turn.js';
import { describeFence } from './fence.js';
import { newestEtcd, oldestEtcd } from './version-cases.js';

for (const version of inTurn([newestEtcd, oldestEtcd])) describeFence(version, 'alarm');
