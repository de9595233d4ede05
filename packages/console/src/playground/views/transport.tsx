/** Run, pause, step and speed, and the timeline. */
import { useSignal, useSignalEffect } from "@preact/signals";
import { Button } from "../../ui/components.js";
import { termStyle } from "../../ui/theme.js";
import { frame, history, horizon, isBusy, isPlaying, link, seek, speed, step, togglePlaying } from "../state.js";
import { timeText } from "./time.js";
import "./transport.css";

const SPEEDS = [0.25, 0.5, 1, 2, 4, 10, 40];
/** The timeline of a young run is at least this long, so that its scale does not change all the time. */
const MIN_SPAN_MICROS = 500_000;
const MAX_MARKS = 200;
const STEP_MICROS = 1000;

export function Transport() {
  return (
    <section class="transport" aria-label="Playback">
      <div class="row">
        <Button icon="previous" label="Previous event" aria-keyshortcuts="ArrowLeft" onClick={() => step(-1)} />
        <Button
          class="button primary run"
          icon={isPlaying.value ? "pause" : "play"}
          aria-keyshortcuts="Space"
          onClick={togglePlaying}
        >
          {isPlaying.value ? "Pause" : "Run"}
        </Button>
        <Button icon="next" label="Next event" aria-keyshortcuts="ArrowRight" onClick={() => step(1)} />
        <select
          class="input"
          aria-label="Speed"
          value={speed.value}
          onChange={({ currentTarget }) => {
            speed.value = Number(currentTarget.value);
          }}
        >
          {SPEEDS.map((each) => (
            <option key={each} value={each}>
              {each}×
            </option>
          ))}
        </select>
      </div>
      <Timeline />
      <Readout />
    </section>
  );
}

function Timeline() {
  /** Where the user has dragged the handle. The frame follows once the worker has replayed the run. */
  const dragged = useSignal<number | null>(null);
  const isTrace = link.value === null;
  const at = (isBusy.value ? dragged.value : null) ?? frame.value?.at ?? 0;
  const isFixed = isTrace || horizon.value === history.value?.chapters.at(-1)?.at;
  const span = isFixed ? horizon.value : Math.max(1, Math.ceil(horizon.value / MIN_SPAN_MICROS)) * MIN_SPAN_MICROS;
  const stride = isTrace ? 1 : STEP_MICROS;
  // The handle stops only at multiples of the stride, and a scenario's outcome lies between two of them.
  const max = Math.ceil(span / stride) * stride;
  const percent = (time: number): string => `${(100 * time) / span}%`;
  const marks = history.value?.marks.slice(-MAX_MARKS) ?? [];
  const terms = marks.flatMap(({ at, term }) => (term === null ? [] : [{ at, term }]));
  useSignalEffect(() => {
    if (!isBusy.value) dragged.value = null;
  });
  return (
    <div class="timeline">
      <div class="timeline-track" aria-hidden="true">
        <span class="known" style={{ width: percent(horizon.value) }} />
        {terms.map(({ at, term }, index) => (
          <span
            key={term}
            class="term"
            style={{ ...termStyle(term), left: percent(at), width: percent((terms[index + 1]?.at ?? horizon.value) - at) }}
          >
            <span>term {term}</span>
          </span>
        ))}
        {marks.map(({ at, term }, index) => term === null && <span key={index} class="fault" style={{ left: percent(at) }} />)}
        {history.value?.chapters.map(({ at }) => (
          <span key={at} class="chapter" style={{ left: percent(at) }} />
        ))}
      </div>
      <input
        type="range"
        aria-label="Timeline"
        aria-valuetext={timeText(at, isTrace)}
        min={0}
        max={max}
        step={stride}
        value={at >= span ? max : at - (at % stride)}
        onInput={({ currentTarget }) => {
          seek(Math.min(span, currentTarget.valueAsNumber));
          dragged.value = currentTarget.valueAsNumber;
        }}
      />
    </div>
  );
}

function Readout() {
  if (frame.value === null) return null;
  const { at, hash } = frame.value;
  return (
    <p class="readout" data-at={at}>
      <b>{timeText(at, hash === null)}</b>
      <span
        class="muted"
        title={hash === null ? undefined : "The hash of every event so far. The same link always gives the same hash."}
      >
        {hash === null ? (
          `of ${horizon.value}`
        ) : (
          <>
            hash <code data-testid="hash">{hash}</code>
          </>
        )}
      </span>
    </p>
  );
}
