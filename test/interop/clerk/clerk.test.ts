import { describeCalls, describeLogins } from './calls.js';
import { describeOnBothProducts } from './products.js';
import { describeRecipes } from './recipes.js';

describeOnBothProducts('a clerk', (cluster) => {
  describeCalls(cluster);
  describeRecipes(cluster);
  // Mocha runs the tests of a suite before its nested suites.
  describe('with authentication', () => describeLogins(cluster));
});
