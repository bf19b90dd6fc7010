import { describeCalls, describeLogins } from './calls.js';
import { describeCrowds } from './crowds.js';
import { describeOnBothProducts } from './products.js';
import { describeRecipes } from './recipes.js';

describeOnBothProducts('a clerk', (cluster) => {
  describeCalls(cluster);
  describeRecipes(cluster);
  describeCrowds(cluster);
  // Mocha runs the tests of a suite before its nested suites.
  describe('with authentication', () => describeLogins(cluster));
});
