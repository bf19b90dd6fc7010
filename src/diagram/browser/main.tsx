import { render } from 'preact';
import { useEffect, useMemo, useState } from 'preact/hooks';
import type { RunDiagram } from '../run.js';
import { Explanation } from './explanation.js';
import { Legend } from './marks.js';
import { Overview } from './overview.js';
import { Steps } from './steps.js';
import {
  hashOf,
  optionalTopics,
  shownSteps,
  viewOfHash,
  viewOfScene,
  wholeNumber,
  type View,
} from './view.js';
import { readRun } from './wire.js';

/** Browsers limit how often a page may change its address. */
const addressDelayMs = 300;

function useView(run: RunDiagram) {
  const [view, setView] = useState(() => viewOfHash(location.hash, run));
  useEffect(() => {
    const onChange = () => setView(viewOfHash(location.hash, run));
    const timer = setTimeout(() => history.replaceState(null, '', hashOf(view)), addressDelayMs);
    addEventListener('hashchange', onChange);
    return () => {
      clearTimeout(timer);
      removeEventListener('hashchange', onChange);
    };
  }, [view]);
  return [view, setView] as const;
}

function Page({ run }: { run: RunDiagram }) {
  const [view, setView] = useView(run);
  const steps = useMemo(() => run.steps.map((step, index) => ({ ...step, index })), [run]);
  const shown = useMemo(() => shownSteps(steps, view), [view.slot, view.topics]);
  const current = shown.find(({ index }) => index >= view.step) ?? shown.at(-1);
  const moveTo = (position: number) => setView({ ...view, step: shown[position]?.index ?? view.step });
  const follow = (slot: number | undefined) => setView({ ...view, slot, step: current?.index ?? 0 });
  const seek = (toMs: number) => {
    const all = shownSteps(steps, { ...view, slot: undefined });
    // Rounds in the direction of the move, so that the arrow keys cross a time without steps.
    // Several steps can have the time of the end, which stands for the last of them.
    const target =
      toMs < (current?.atMs ?? 0)
        ? all.findLast(({ atMs }) => atMs <= toMs)
        : all.find(({ atMs }) => atMs >= toMs && atMs < (all.at(-1)?.atMs ?? 0));
    setView({ ...view, slot: undefined, step: target?.index ?? steps.length });
  };
  const props = current && { run, shown, current, moveTo, position: shown.indexOf(current) };
  return (
    <>
      <header class="top">
        <span class="name">Synod</span>
        <code>{run.command}</code>
      </header>
      <main>
        <div class={`headline ${run.hasFailed ? 'bad' : ''}`}>
          <h1>{run.headline}</h1>
          <p>{run.summary}</p>
        </div>
        <Overview run={run} atMs={current?.atMs ?? 0} seek={seek} />
        <Choices run={run} view={view} setView={setView} />
        <div class="stage">
          {props === undefined ? (
            <p role="status">This run has no slot {view.slot}.</p>
          ) : (
            <>
              <Steps {...props} />
              <Explanation {...props} followed={view.slot} follow={follow} />
            </>
          )}
        </div>
        <Legend />
      </main>
    </>
  );
}

function Choices({ run, view, setView }: { run: RunDiagram; view: View; setView: (view: View) => void }) {
  const topics = useMemo(
    () => optionalTopics.filter((topic) => run.steps.some((step) => step.topic === topic)),
    [run],
  );
  return (
    <div class="choices">
      <div role="group" aria-label="Scenes">
        {run.scenes.map((scene) => (
          <button
            key={scene.title}
            aria-pressed={
              'slot' in scene ? scene.slot === view.slot : view.slot === undefined && scene.step === view.step
            }
            onClick={() => setView(viewOfScene(scene))}
          >
            {scene.title}
          </button>
        ))}
      </div>
      <div role="group" aria-label="Filters">
        <label>
          Follow slot
          <input
            type="number"
            min={0}
            placeholder="all"
            value={view.slot ?? ''}
            onInput={({ currentTarget }) =>
              setView({ ...view, step: 0, slot: wholeNumber(currentTarget.value) })
            }
          />
        </label>
        {view.slot === undefined && <span class="aside">Show</span>}
        {view.slot === undefined &&
          topics.map((topic) => {
            const isShown = view.topics.includes(topic);
            const toggled = isShown
              ? view.topics.filter((other) => other !== topic)
              : [...view.topics, topic];
            return (
              <label key={topic}>
                <input
                  type="checkbox"
                  checked={isShown}
                  onChange={() => setView({ ...view, topics: toggled })}
                />
                {topic}
              </label>
            );
          })}
      </div>
    </div>
  );
}

render(<Page run={await readRun()} />, document.getElementById('page') ?? document.body);
