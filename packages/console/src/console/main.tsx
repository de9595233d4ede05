import { render } from "preact";
import { useEffect } from "preact/hooks";
import { AppHeader, Badge, Empty } from "../ui/components.js";
import "./console.css";
import { diagnose } from "./diagnosis.js";
import { shortName } from "./nodes.js";
import { cluster, failure, followCluster, history, linkTo, place } from "./state.js";
import { ClusterPage } from "./views/cluster.js";
import { Confirmation, Outcome } from "./views/confirm.js";
import { HoldersPage } from "./views/holders.js";
import { KeysPage } from "./views/keys.js";
import { Disconnected, Findings } from "./views/status.js";

const VIEWS = [
  { id: "cluster", label: "Cluster", Page: ClusterPage },
  { id: "locks", label: "Locks and jobs", Page: HoldersPage },
  { id: "keys", label: "Keys", Page: KeysPage },
] as const;

function App() {
  const state = cluster.value;
  const view = VIEWS.find(({ id }) => id === place.value.view) ?? VIEWS[0];
  const findings = state === null || failure.value !== null ? [] : diagnose(state, history.value);
  const headline = failure.value === null ? (findings[0]?.title ?? "Connecting") : "Disconnected";
  useEffect(() => {
    document.title = `${headline} · Quorate console`;
  }, [headline]);
  return (
    <>
      <AppHeader page="console">
        <nav class="tabs" aria-label="Views">
          {VIEWS.map(({ id, label }) => (
            <a key={id} href={linkTo(id)} aria-current={id === view.id ? "page" : undefined}>
              {label}
            </a>
          ))}
        </nav>
        {state?.servedBy && (
          <span class="served-by muted" title={state.servedBy}>
            Served by {shortName(state.servedBy, 32)}
          </span>
        )}
        {state?.actions === false && <Badge>Read-only</Badge>}
      </AppHeader>
      <main class="console">
        <Disconnected />
        <Findings
          findings={view.id === "cluster" ? findings : findings.filter(({ tone }) => tone === "bad" || tone === "warn")}
        />
        {state === null && failure.value === null && <Empty>Connecting…</Empty>}
        {state?.servedBy === null && <Empty>Members, locks and keys appear here once this member has joined.</Empty>}
        {state?.servedBy && (
          <div class="view" data-stale={failure.value !== null}>
            <view.Page state={state} />
          </div>
        )}
        <Outcome />
      </main>
      <Confirmation />
    </>
  );
}

followCluster();
render(<App />, document.body);
