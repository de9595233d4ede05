import { useComputed, useSignal } from "@preact/signals";
import { useRef } from "preact/hooks";
import { AppHeader, Button, Empty, Notice } from "../../ui/components.js";
import { DEFAULT_LINK, scenarioLink } from "../model/link.js";
import { isScenarioId, SCENARIO_IDS, SCENARIOS } from "../model/scenarios.js";
import { currentUrl, dismissProblem, failure, history, isBusy, link, load, loadFromUrl, openFile, problem } from "../state.js";
import { Actions } from "./actions.js";
import { ClusterPanel } from "./cluster-panel.js";
import { Events } from "./events.js";
import { Guide } from "./guide.js";
import { Inspector } from "./inspector.js";
import { Logs } from "./logs.js";
import { Transport } from "./transport.js";
import "./layout.css";

const COPIED_MS = 2000;

export function App() {
  const isReady = useComputed(() => history.value !== null && failure.value === null).value;
  return (
    <div class="playground">
      <AppHeader page="playground">{isReady && <Toolbar />}</AppHeader>
      <main aria-busy={isBusy}>
        <Problems />
        {isReady ? <Workspace /> : failure.value === null && <Empty>Starting the simulated cluster…</Empty>}
      </main>
    </div>
  );
}

function Workspace() {
  return (
    <>
      <div class="workspace">
        <div class="column">
          <Guide />
          <Actions />
        </div>
        <div class="column">
          <ClusterPanel />
          <Logs />
        </div>
        <div class="column">
          <Inspector />
          <Events />
        </div>
      </div>
      <Transport />
    </>
  );
}

function Problems() {
  if (failure.value !== null)
    return (
      <div class="problem">
        <Notice tone="bad" title="The simulator stopped">
          <p>{failure.value}</p>
          <Button icon="restart" onClick={() => loadFromUrl()}>
            Try again
          </Button>
        </Notice>
      </div>
    );
  if (problem.value === null) return null;
  return (
    <div class="problem">
      <Notice tone="bad" title={problem.value.title} onDismiss={dismissProblem}>
        {problem.value.text}
      </Notice>
    </div>
  );
}

function Toolbar() {
  const picker = useRef<HTMLInputElement>(null);
  const isCopied = useSignal(false);
  const mode = link.value === null ? "trace" : (link.value.scenario ?? "free");
  const copy = async (): Promise<void> => {
    try {
      await navigator.clipboard.writeText(currentUrl());
      isCopied.value = true;
      setTimeout(() => {
        isCopied.value = false;
      }, COPIED_MS);
    } catch {
      problem.value = { title: "The clipboard is not available", text: `Copy this link yourself: ${currentUrl()}` };
    }
  };
  return (
    <div class="toolbar">
      <select
        class="input"
        aria-label="Scenario"
        value={mode}
        onChange={({ currentTarget: { value } }) => (isScenarioId(value) ? load(scenarioLink(value)) : load(DEFAULT_LINK, true))}
      >
        <option value="free">Free play</option>
        {SCENARIO_IDS.map((id, index) => (
          <option key={id} value={id}>
            {index + 1}. {SCENARIOS[id].title}
          </option>
        ))}
        {mode === "trace" && <option value="trace">Trace</option>}
      </select>
      <Button icon="file" onClick={() => picker.current?.click()}>
        <span>Open trace</span>
      </Button>
      <Button
        icon={isCopied.value ? "check" : "link"}
        disabled={link.value === null}
        aria-live="polite"
        onClick={() => void copy()}
      >
        <span>{isCopied.value ? "Copied" : "Copy link"}</span>
      </Button>
      <input
        ref={picker}
        type="file"
        hidden
        onChange={({ currentTarget }) => {
          const file = currentTarget.files?.[0];
          if (file !== undefined) openFile(file);
          // Otherwise choosing the same file again would not be a change.
          currentTarget.value = "";
        }}
      />
    </div>
  );
}
