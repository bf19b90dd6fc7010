import { describeHoles } from './fence-holes.js';
import { olderEtcds } from './version-cases.js';

for (const version of olderEtcds) describeHoles(version);
