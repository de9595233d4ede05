import { render } from "preact";
import { useEffect } from "preact/hooks";
import { AppHeader, Badge, Button, Empty } from "../ui/components.js";
import "./console.css";
import { query } from "./api.js";
import { diagnose, jobFindings } from "./diagnosis.js";
import { visible } from "./format.js";
import { shortName } from "./nodes.js";
import { usePolled } from "./poll.js";
import { hasLoggedOut, logOut, needsLogin, session } from "./session.js";
import { cluster, failure, followCluster, history, linkTo, route, viewer } from "./state.js";
import { ClusterPage } from "./views/cluster.js";
import { Confirmation, Outcome } from "./views/confirm.js";
import { HoldersPage } from "./views/holders.js";
import { JobsPage } from "./views/jobs.js";
import { KeysPage } from "./views/keys.js";
import { Login } from "./views/login.js";
import { Disconnected, Findings } from "./views/status.js";

const VIEWS = [
  { id: "cluster", label: "Cluster" },
  { id: "locks", label: "Locks" },
  { id: "jobs", label: "Jobs" },
  { id: "keys", label: "Keys" },
] as const;

function App() {
  const state = cluster.value;
  const { user = null, isRoot = true, nowMs = 0 } = viewer.value ?? {};
  const views = VIEWS.filter(({ id }) => isRoot || id !== "cluster");
  const view = views.find(({ id }) => id === route.value.view) ?? VIEWS[isRoot ? 0 : 3];
  const isServing = !isRoot || Boolean(state?.servedBy);
  const jobs = usePolled("job-problems", String(isServing), async () =>
    isServing ? await query("job-problems", {}) : null,
  ).data;
  const diagnosed = state === null ? jobFindings(jobs) : diagnose(state, history.value, jobs);
  const findings = failure.value === null ? diagnosed : [];
  const status = failure.value === null ? (findings[0]?.title ?? (isRoot ? "Connecting" : view.label)) : "Disconnected";
  const headline = needsLogin.value ? "Log in" : status;
  useEffect(() => {
    document.title = `${headline} · Quorate console`;
  }, [headline]);
  return (
    <>
      <AppHeader page="console">
        <nav class="tabs" aria-label="Views">
          {views.map(({ id, label }) => (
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
        {(state?.actions === false || !isRoot) && <Badge>Read-only</Badge>}
        {user !== null && (
          <span class="user" title={user}>
            <span class="visually-hidden">Logged in as </span>
            {visible(user)}
          </span>
        )}
        {user !== null && session.token !== null && <Button onClick={logOut}>Log out</Button>}
      </AppHeader>
      <main class="console" hidden={needsLogin.value}>
        <Disconnected />
        <Findings
          findings={view.id === "cluster" ? findings : findings.filter(({ tone }) => tone === "bad" || tone === "warn")}
        />
        {isRoot && state === null && failure.value === null && <Empty>Connecting…</Empty>}
        {state?.servedBy === null && <Empty>Members, locks and keys appear here once this member has joined.</Empty>}
        {isServing && (
          <div class="view" data-stale={failure.value !== null}>
            {view.id === "cluster" && state !== null && <ClusterPage state={state} />}
            {view.id === "locks" && <HoldersPage nowMs={state?.nowMs ?? nowMs} actions={state?.actions === true} />}
            {view.id === "jobs" && <JobsPage nowMs={state?.nowMs ?? nowMs} actions={state?.actions === true} />}
            {view.id === "keys" && <KeysPage actions={state?.actions === true} />}
          </div>
        )}
        <Outcome />
      </main>
      <Confirmation />
      {needsLogin.value && <Login />}
    </>
  );
}

function LoggedOut() {
  useEffect(() => {
    document.title = "Logged out · Quorate console";
  }, []);
  return (
    <>
      <AppHeader page="console" />
      <main class="console">
        <Empty>You have logged out. To log in again, reload this page, or open the console of another member.</Empty>
      </main>
    </>
  );
}

function Root() {
  return hasLoggedOut.value ? <LoggedOut /> : <App />;
}

followCluster();
render(<Root />, document.body);
