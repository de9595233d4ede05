/** The fields of the selected message, or else the state of the selected node. */
import { statusLabel } from "../../cluster/view.js";
import { Badge, Button, type Field, Fields, Panel } from "../../ui/components.js";
import type { MessageFrame, NodeFrame } from "../model/frame.js";
import { act, frame, link, selectedMessage, selectedNode } from "../state.js";

export function Inspector() {
  if (selectedMessage.value !== null) return <MessageInspector message={selectedMessage.value} />;
  return selectedNode.value === undefined ? null : <NodeInspector node={selectedNode.value} />;
}

function NodeInspector({ node }: { readonly node: NodeFrame }) {
  const isDown = node.condition === "down";
  const volatile: readonly Field[] = [["commitIndex", node.commitIndex], ["lastApplied", node.lastApplied], ...node.details];
  const fields: readonly Field[] = [
    ["currentTerm", node.currentTerm ?? "–"],
    ["votedFor", node.votedFor ?? "null"],
    ...(node.isRunning ? volatile : []),
  ];
  return (
    <Panel
      title={`Node ${node.name}`}
      class="inspector"
      aside={<Badge tone={isDown ? "bad" : "neutral"}>{statusLabel(node)}</Badge>}
    >
      <div class="stack">
        <Fields fields={fields} />
        {node.isRemoved === true && <p>The cluster has removed this node. It shuts down once it learns of that.</p>}
        {fields.some(([name]) => name === "x") && (
          <p class="muted">x is the replicated state: the last write that this node has applied.</p>
        )}
        <p class="muted">
          {node.isRunning
            ? "Select a node or a message to inspect it."
            : node.currentTerm !== null && "The term, the vote and the log are from when the node stopped."}
        </p>
      </div>
    </Panel>
  );
}

function MessageInspector({ message }: { readonly message: MessageFrame }) {
  const isInFlight = frame.value?.messages.some(({ id, title }) => id === message.id && title === message.title) === true;
  const close = (): void => {
    selectedMessage.value = null;
  };
  return (
    <Panel
      title={message.title}
      class="inspector message"
      aside={<Button variant="quiet" icon="close" label="Close" onClick={close} />}
    >
      <div class="stack">
        {message.summary !== "" && <p>“{message.summary}”</p>}
        <Fields fields={message.fields} />
        <div class="row">
          {link.value !== null && (
            <Button variant="danger" disabled={!isInFlight} onClick={() => act("drop", String(message.id))}>
              Drop this message
            </Button>
          )}
          {!isInFlight && <span class="muted">No longer in flight</span>}
        </div>
      </div>
    </Panel>
  );
}
