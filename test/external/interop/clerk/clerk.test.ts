import { describeCalls, describeLogins } from './calls.js';
import { describeCrowds } from './crowds.js';
import { describeOnBothProducts } from './products.js';
import { describeRecipes, describeRecoveries } from './recipes.js';

describeOnBothProducts('a clerk', (cluster) => {
  describeCalls(cluster);
  describeRecipes(cluster);
  describeRecoveries(cluster);
  describeCrowds(cluster);
  // Mocha runs the tests of a suite before its nested suites.
  describe('with authentication', () => describeLogins(cluster));
});
