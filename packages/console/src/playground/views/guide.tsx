/** The panel that says what is going on: an introduction, the steps of a scenario, or the verdict on a trace. */
import { useComputed } from "@preact/signals";
import { Button, Notice, Panel } from "../../ui/components.js";
import { reducedMotion } from "../../ui/theme.js";
import type { History } from "../model/frame.js";
import { MAX_RUN_MICROS } from "../model/limits.js";
import { DEFAULT_LINK, type Link, scenarioLink } from "../model/link.js";
import { SCENARIO_IDS, SCENARIOS, type ScenarioId } from "../model/scenarios.js";
import { chapterIndex, frame, history, horizon, isPlaying, load, play, seek } from "../state.js";
import { Citation } from "./citation.js";
import { Prose } from "./prose.js";
import "./guide.css";

export function Guide() {
  const origin = history.value?.origin;
  if (origin === undefined) return null;
  if (origin.kind === "trace") return <TraceGuide {...origin} />;
  const { link } = origin;
  return link.scenario === null ? <Introduction /> : <ScenarioGuide id={link.scenario} link={link} />;
}

/** Explains why the run cannot go on. */
function Ending() {
  const violation = useComputed(() => frame.value?.violation ?? null).value;
  const isOver = useComputed(() => frame.value?.at === MAX_RUN_MICROS).value;
  if (violation !== null)
    return (
      <Notice tone="bad" title="Invariant violated">
        {violation}
      </Notice>
    );
  if (!isOver) return null;
  return (
    <Notice tone="warn" title="End of the run">
      A run lasts at most {MAX_RUN_MICROS / 1_000_000} simulated seconds. Rewind, or start a new cluster.
    </Notice>
  );
}

function Introduction() {
  return (
    <Panel title="Watch Raft at work" class="guide">
      <div class="stack">
        <p>
          Raft keeps one log identical on several nodes. They elect a leader, which commits an entry once a majority has stored
          it.
        </p>
        <p class="muted">These nodes run Quorate's production code, in slow motion. Try to break them.</p>
        <Ending />
        <Button variant="primary" icon="play" onClick={() => load(scenarioLink("first-election"))}>
          Start the guided tour
        </Button>
      </div>
    </Panel>
  );
}

function ScenarioGuide({ id, link }: { readonly id: ScenarioId; readonly link: Link }) {
  const { chapters = [], chapterCount = 0 } = history.value ?? {};
  const takeover = link.actions[0]?.at ?? Number.POSITIVE_INFINITY;
  const hasTakenOver = useComputed(() => frame.value?.at ?? 0).value >= takeover;
  const index = chapterIndex.value;
  const [previous, chapter, next] = [chapters[index - 1], chapters[index], chapters[index + 1]];
  const following = SCENARIO_IDS[SCENARIO_IDS.indexOf(id) + 1];
  const { title } = SCENARIOS[id];
  if (hasTakenOver || (next === undefined && chapter?.holds === undefined))
    return (
      <Panel title={title} class="guide">
        <div class="stack">
          <p>You have taken over from the script. The cluster goes on from here with your actions.</p>
          <Ending />
          <Button icon="restart" onClick={() => load(scenarioLink(id))}>
            Restart the scenario
          </Button>
        </div>
      </Panel>
    );
  const advance = (): void => {
    if (next === undefined) load(following === undefined ? DEFAULT_LINK : scenarioLink(following), following === undefined);
    else if (isPlaying.value || reducedMotion.value || chapter === undefined) seek(next.at);
    else play();
  };
  const lastLabel = following === undefined ? "Free play" : "Next scenario";
  return (
    <Panel title={title} class="guide" aside={index >= 0 && <span class="muted">{`${index + 1} of ${chapterCount}`}</span>}>
      <div class="stack">
        <div class="guide-buttons">
          <Button disabled={previous === undefined} onClick={() => seek(previous?.at ?? 0)}>
            Back
          </Button>
          <Button variant="primary" onClick={advance}>
            {next === undefined ? lastLabel : isPlaying.value ? "Skip ahead" : "Continue"}
          </Button>
        </div>
        <div class="guide-text" aria-live="polite">
          {chapter?.holds === undefined ? (
            <p>
              <Prose text={chapter?.text ?? "The script is setting the scene."} />
            </p>
          ) : (
            <Notice tone={chapter.holds ? "good" : "bad"} title={chapter.holds ? "Outcome" : "This outcome was not reached"}>
              <Prose text={chapter.text} />
            </Notice>
          )}
        </div>
        {chapter?.rule != null && <Citation rule={chapter.rule} />}
        <Ending />
      </div>
    </Panel>
  );
}

function TraceGuide({ name, note, hasViolation }: Extract<History["origin"], { readonly kind: "trace" }>) {
  return (
    <Panel title="Trace" class="guide">
      <div class="stack">
        <p>
          <b>{name}</b> has {horizon.value.toLocaleString("en")} records{hasViolation && " up to its violation"}. {note}
        </p>
        <Button variant="primary" icon="next" onClick={() => seek(horizon.value)}>
          {hasViolation ? "Go to the violation" : "Go to the end"}
        </Button>
        <Ending />
        <p class="muted">A trace does not record timers, partitions, nextIndex or matchIndex, and it cannot be changed.</p>
      </div>
    </Panel>
  );
}
