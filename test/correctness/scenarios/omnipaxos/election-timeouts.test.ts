import { figures, survivesCut } from './partial-connectivity.js';
import { omnipaxosScenario } from './scenario.js';

describe('omnipaxos', () => {
  for (const { figure, serverCount } of figures) {
    for (const electionTimeoutMs of [50, 500]) {
      const title = `Fig ${figure}, election timeout ${electionTimeoutMs} ms`;
      omnipaxosScenario(title, { serverCount, electionTimeoutMs }, async (cluster, { random }) => {
        await survivesCut(figure, cluster, random);
      });
    }
  }
});
