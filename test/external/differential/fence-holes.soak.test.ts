import { describeHoles } from './fence-holes.js';
import { newestEtcd } from './version-cases.js';

describeHoles(newestEtcd);
