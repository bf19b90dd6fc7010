import type { EngineName } from '../../../../src/replica/engine/engine.js';
import { scenario, type Scenario } from '../report.js';
import { engines } from '../variant.js';

/** Every wait inside a test has its own limit. This one ends a test before `make scenarios` kills its process. */
const timeoutMs = 29 * 60_000;

/** Declares a scenario of this suite for each engine of the run. */
export function onEachEngine(
  title: string,
  body: (scenario: Scenario & { readonly engine: EngineName }) => Promise<void>,
): void {
  for (const engine of engines) {
    scenario('durability', `${title} (${engine})`, timeoutMs, (context) => body({ ...context, engine }));
  }
}
