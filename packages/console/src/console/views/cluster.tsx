/** The cluster view: the ring, the table of members, the selected member, and the charts. */
import type { ComponentChildren } from "preact";
import { Ring } from "../../cluster/ring.js";
import { statusLabel } from "../../cluster/view.js";
import { Badge, Button, type Field, Fields, Panel, type Tone } from "../../ui/components.js";
import { Icon } from "../../ui/icon.js";
import type { ClusterState, MemberState } from "../api.js";
import { hasSlowDisk, LAG_ENTRIES, MEMORY_SHARE, QUOTA_SHARE } from "../diagnosis.js";
import { formatBytes, formatCount, formatDuration, formatNames, NONE, sentence } from "../format.js";
import { clusterViewOf, labelOf, mostRelevant, nodeOf, shortName } from "../nodes.js";
import { canAct, route, setParameters } from "../state.js";
import { askToAdd, askToBackUp, askToControl, askToPromote, askToRemove, askToTransfer } from "./actions.js";
import { Charts } from "./charts.js";
import { type Column, Table } from "./table.js";

const RING_NODES = 7;

const select = (name: string): void => setParameters({ member: name });

export function ClusterPage({ state }: { readonly state: ClusterState }) {
  const { members, servedBy } = state;
  const named = (name: string | null): MemberState | undefined => members.find((member) => member.name === name);
  const selected = named(route.value.parameters.get("member")) ?? named(servedBy);
  const inRing = mostRelevant(state, selected?.name ?? null, RING_NODES);
  const buttons = state.actions && (
    <div class="row">
      {!state.usesDiscovery && (
        <Button disabled={!canAct.value} onClick={askToAdd}>
          Add member…
        </Button>
      )}
      <Button disabled={!canAct.value} onClick={askToBackUp}>
        Download backup…
      </Button>
    </div>
  );
  return (
    <div class="cluster">
      <Panel title="Cluster" class="overview" aside={<span class="muted mono">{state.clusterId}</span>}>
        <Ring view={clusterViewOf(state, inRing)} selectedNode={selected?.name ?? null} onSelectNode={select} />
        <p class="muted caption">
          {inRing.length < members.length && `${inRing.length} of ${members.length} members shown · `}
          Revision {state.revision ?? NONE}
          {state.usesDiscovery && " · Managed by discovery"}
        </p>
      </Panel>
      <Panel title="Members" class="members" aside={buttons} flush>
        <Table columns={columnsOf(state, selected)} rows={members} keyOf={({ id }) => id} selected={selected?.id ?? null} />
      </Panel>
      {selected !== undefined && <MemberPanel state={state} member={selected} />}
      <Charts state={state} selected={selected?.name ?? null} />
    </div>
  );
}

function Status({ state, member }: { readonly state: ClusterState; readonly member: MemberState }) {
  const node = nodeOf(state, member);
  const isDown = node.condition === "down" || node.condition === "unreachable";
  const tone: Tone = isDown ? "bad" : node.condition !== "up" ? "warn" : node.role === "leader" ? "accent" : "neutral";
  return <Badge tone={tone}>{statusLabel(node)}</Badge>;
}

function flagged(isHigh: boolean, text: string): ComponentChildren {
  if (!isHigh) return text;
  return (
    <span class="high">
      <Icon name="alert" size={13} />
      <span class="visually-hidden">Warning:</span> {text}
    </span>
  );
}

function columnsOf(state: ClusterState, selected: MemberState | undefined): Column<MemberState>[] {
  const number = (title: string, cell: Column<MemberState>["cell"]): Column<MemberState> => ({ title, cell, kind: "number" });
  return [
    {
      title: "Name",
      kind: "text",
      cell: (member) => (
        <button
          type="button"
          class="link"
          title={member.name}
          aria-pressed={member === selected}
          onClick={() => select(member.name)}
        >
          {labelOf(state, member) !== member.name && <span class="muted">{labelOf(state, member)} </span>}
          {shortName(member.name, 22)}
        </button>
      ),
    },
    { title: "Role", kind: "tag", cell: (member) => <Status state={state} member={member} /> },
    number("Term", ({ details }) => details?.term ?? NONE),
    number("Lag", ({ lag }) => flagged((lag ?? 0) > LAG_ENTRIES, formatCount(lag))),
    number("Last contact", ({ up, lastContactMs: ms }) =>
      flagged(!up && ms !== null, formatDuration(ms === null ? null : Math.round(ms))),
    ),
    number("Disk sync", (member) => flagged(hasSlowDisk(member), formatDuration(member.details?.syncMs))),
    number("Round trip", ({ up, roundTripMs }) => formatDuration(up ? roundTripMs : null)),
    number("Memory", ({ details }) =>
      flagged(
        details !== null && details.memoryBytes > MEMORY_SHARE * details.memoryLimitBytes,
        formatBytes(details?.memoryBytes),
      ),
    ),
    number("Quota used", ({ details }) => {
      if (details === null || details.dataBytes === null) return NONE;
      const share = details.dataBytes / details.quotaBytes;
      return flagged(share > QUOTA_SHARE, `${Math.round(100 * share)}%`);
    }),
    { title: "Version", kind: "number", minor: true, cell: ({ details }) => details?.version ?? NONE },
  ];
}

function fieldsOf({ id, address, clientUrl, voter, details }: MemberState): Field[] {
  const known: Field[] = [
    ["ID", id.startsWith("?") ? NONE : id],
    ["peer address", address || NONE],
    ["client URL", clientUrl ?? NONE],
    ["votes", voter ? "yes" : "no"],
  ];
  if (details === null) return known;
  return [
    ...known,
    ["version", details.version],
    ["uptime", formatDuration(details.uptimeMs)],
    ["last log index", formatCount(details.lastLogIndex)],
    ["commit index", formatCount(details.commitIndex)],
    ["applied index", formatCount(details.lastApplied)],
    ["snapshot index", formatCount(details.snapshotIndex)],
    ["data", `${formatBytes(details.dataBytes)} of ${formatBytes(details.quotaBytes)}`],
    ["memory", `${formatBytes(details.memoryBytes)} of ${formatBytes(details.memoryLimitBytes)}`],
  ];
}

function MemberPanel({ state, member }: { readonly state: ClusterState; readonly member: MemberState }) {
  const { name, details, noDetails, disconnectedFrom } = member;
  return (
    <Panel title={`Member ${name}`} class="member" aside={state.actions && <MemberActions state={state} member={member} />}>
      <div class="stack">
        {noDetails !== null && <p>No details are available, because {noDetails}.</p>}
        {details?.notReady && <p>Not ready. {sentence(details.notReady)}</p>}
        {disconnectedFrom.length > 0 && <p>Not connected to {formatNames(disconnectedFrom)}.</p>}
        <Fields fields={fieldsOf(member)} />
      </div>
    </Panel>
  );
}

function MemberActions({ state, member }: { readonly state: ClusterState; readonly member: MemberState }) {
  const { name, voter, up } = member;
  const phase = state.processes?.find((each) => each.name === name)?.phase;
  const isLearner = !voter && !state.joining.includes(name) && !state.usesDiscovery;
  const button = (label: string, isPossible: boolean, onClick: () => void, variant: "normal" | "danger" = "normal") => (
    <Button variant={variant} disabled={!canAct.value || !isPossible} onClick={onClick}>
      {label}
    </Button>
  );
  return (
    <div class="row">
      {phase !== undefined && (
        <>
          {button("Kill…", phase === "running" || phase === "paused", () => askToControl(state, name, "kill"))}
          {phase === "paused"
            ? button("Resume…", true, () => askToControl(state, name, "cont"))
            : button("Pause…", phase === "running", () => askToControl(state, name, "stop"))}
          {button("Restart…", true, () => askToControl(state, name, "restart"))}
        </>
      )}
      {isLearner && button("Promote…", up && state.leader !== null, () => askToPromote(state, member))}
      {button("Make leader…", voter && up && state.leader !== null && state.leader !== name, () => askToTransfer(member))}
      {button("Remove…", state.leader !== null && state.members.length > 1, () => askToRemove(state, member), "danger")}
    </div>
  );
}
