/** What has happened so far, newest first. Selecting an event shows why it happened. */
import { useSignal } from "@preact/signals";
import { Button, Empty, Panel } from "../../ui/components.js";
import { moveFocusByArrow } from "../../ui/focus.js";
import type { ExplainedEvent } from "../model/frame.js";
import { SHOWN_EVENTS } from "../model/limits.js";
import { history, link, pause, seek, setShowsMinor, showsMinor } from "../state.js";
import { Citation } from "./citation.js";
import { Prose } from "./prose.js";
import { reveal } from "./reveal.js";
import { timeText } from "./time.js";
import "./events.css";

/** IDs are reused after a rewind or in another run, so the selection also remembers the time and the title. */
const keyOf = ({ id, at, title }: ExplainedEvent): string => `${id} ${at} ${title}`;

export function Events() {
  const selected = useSignal<string | null>(null);
  const events = history.value?.events ?? [];
  const tabStop = events.find((event) => keyOf(event) === selected.value) ?? events.at(-1);
  const toggle = (event: ExplainedEvent): void => {
    pause();
    selected.value = selected.value === keyOf(event) ? null : keyOf(event);
  };
  const filter = (
    <label class="row muted">
      <input type="checkbox" checked={showsMinor.value} onChange={({ currentTarget }) => setShowsMinor(currentTarget.checked)} />
      Show all
    </label>
  );
  return (
    <Panel title="Events" class="events" flush aside={filter}>
      {events.length === 0 && <Empty>Events appear here as the cluster runs. Select one to see why it happened.</Empty>}
      <ol onKeyDown={moveFocusByArrow}>
        {events.toReversed().map((event) => {
          const isOpen = keyOf(event) === selected.value;
          return (
            <li key={keyOf(event)} data-tone={event.tone ?? "neutral"} data-minor={event.minor === true}>
              <button type="button" tabIndex={event === tabStop ? 0 : -1} aria-expanded={isOpen} onClick={() => toggle(event)}>
                <span class="event-time">{timeText(event.at, link.value === null)}</span>{" "}
                <span class="event-title">
                  <Prose text={event.title} />
                </span>
              </button>
              {isOpen && (
                <div class="event-detail stack" ref={reveal}>
                  <p>
                    <Prose text={event.why} />
                  </p>
                  {event.rule !== null && <Citation rule={event.rule} />}
                  <div>
                    <Button icon="restart" onClick={() => seek(event.at)}>
                      Rewind to here
                    </Button>
                  </div>
                </div>
              )}
            </li>
          );
        })}
      </ol>
      {events.length === SHOWN_EVENTS && <Empty>Rewind to see earlier events.</Empty>}
    </Panel>
  );
}
