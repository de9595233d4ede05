import { Ring } from "../../cluster/ring.js";
import { Badge, Panel } from "../../ui/components.js";
import type { NodeFrame } from "../model/frame.js";
import { frame, selectedMessage, selectedNode, selectMessage, selectNode } from "../state.js";

const LEGEND = [
  { kind: "vote", symbol: "P", text: "Pre-vote" },
  { kind: "vote", symbol: "V", text: "RequestVote" },
  { kind: "append", symbol: "1", text: "AppendEntries" },
  { kind: "heartbeat", symbol: "", text: "Heartbeat" },
  { kind: "other", symbol: "✓", text: "Response" },
];

export function ClusterPanel() {
  if (frame.value === null) return null;
  const { nodes, messages, partition } = frame.value;
  const names = nodes.map(({ name }) => name);
  const others = names.filter((name) => !partition.includes(name));
  const brokenLinks = names.filter((name) => partition.includes(name)).flatMap((a) => others.map((b) => [a, b] as const));
  const message = selectedMessage.value;
  return (
    <Panel title="Cluster" class="cluster" flush aside={<Leadership nodes={nodes} />}>
      <div class="ring-stage">
        <Ring
          view={{ nodes, messages, brokenLinks }}
          selectedNode={message === null ? (selectedNode.value?.name ?? null) : null}
          selectedMessage={message?.id ?? null}
          onSelectNode={selectNode}
          onSelectMessage={selectMessage}
        />
      </div>
      <ul class="legend">
        {LEGEND.map(({ kind, symbol, text }) => (
          <li key={text}>
            <span class="ring-message" data-kind={kind} data-symbol={symbol} data-response={text === "Response"} />
            {text}
          </li>
        ))}
      </ul>
    </Panel>
  );
}

function Leadership({ nodes }: { readonly nodes: readonly NodeFrame[] }) {
  const leaders = nodes.filter(({ role, condition }) => role === "leader" && condition === "up");
  const latest = Math.max(...leaders.map(({ currentTerm }) => currentTerm ?? 0));
  return (
    <span class="row" role="status">
      {leaders.length === 0 && <Badge tone="warn">No leader</Badge>}
      {leaders.map(({ name, currentTerm }) => (
        <Badge key={name} tone={currentTerm === latest ? "good" : "warn"}>
          {`${name} ${currentTerm === latest ? "leads" : "still claims"} term ${currentTerm}`}
        </Badge>
      ))}
    </span>
  );
}
