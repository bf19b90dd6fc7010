import { describeWayBack } from './way-back.js';
import { newestEtcd } from './version-cases.js';

describeWayBack(newestEtcd);
