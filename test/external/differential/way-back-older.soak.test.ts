import { describeWayBack } from './way-back.js';
import { olderEtcds } from './version-cases.js';

for (const version of olderEtcds) describeWayBack(version);
