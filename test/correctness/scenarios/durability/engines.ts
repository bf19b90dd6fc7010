import type { EngineName } from '../../../../src/replica/engine/engine.js';
import { scenario, type Scenario } from '../report.js';
import { engineFor, engines } from '../variant.js';

/** Every wait inside a test has its own limit. This one ends a test before `make scenarios` kills its process. */
const timeoutMs = 29 * 60_000;

type Body = (scenario: Scenario & { readonly engine: EngineName }) => Promise<void>;

function onEngine(engine: EngineName, title: string, body: Body): void {
  scenario('durability', `${title} (${engine})`, timeoutMs, (context) => body({ ...context, engine }));
}

/** Declares a scenario of this suite for each engine of the run. */
export function onEachEngine(title: string, body: Body): void {
  for (const engine of engines) onEngine(engine, title, body);
}

/** Declares a scenario whose subject both engines share, for the one that the seed selects. */
export function onOneEngine(title: string, body: Body): void {
  onEngine(engineFor(title), title, body);
}
