import { describeCalls, describeLogins } from './calls.js';
import { describeOnBothProducts } from './products.js';

describeOnBothProducts('a clerk', (cluster) => {
  describeCalls(cluster);
  describeLogins(cluster);
});
