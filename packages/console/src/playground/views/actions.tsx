/** The controls that act on the cluster. */
import type { ComponentChildren } from "preact";
import { Button, Panel } from "../../ui/components.js";
import type { ActionKind } from "../model/actions.js";
import { MAX_INITIAL_NODES, MAX_SEED, MIN_NODES, NAMES } from "../model/limits.js";
import { DEFAULT_LINK, type Link } from "../model/link.js";
import { act, frame, link, load, selectedNode, selectNode } from "../state.js";
import { Prose } from "./prose.js";
import "./actions.css";

export function Actions() {
  if (link.value === null) return null;
  return (
    <Panel title="Actions" class="actions">
      <div class="stack">
        <NodeActions />
        <NewCluster key={`${link.value.seed} ${link.value.nodes}`} link={link.value} />
      </div>
    </Panel>
  );
}

function Group({ title, children }: { readonly title: string; readonly children: ComponentChildren }) {
  return (
    <fieldset>
      <legend>
        <Prose text={title} />
      </legend>
      <div class="buttons">{children}</div>
    </fieldset>
  );
}

function NodeActions() {
  const node = selectedNode.value;
  if (frame.value === null || node === undefined) return null;
  const { name, condition, role, hasSlowDisk, isRemoved = false } = node;
  const names = frame.value.nodes.map((each) => each.name);
  const side = frame.value.partition.filter((each) => names.includes(each));
  const spare = NAMES.split("").find((each) => !names.includes(each));
  const isDown = condition === "down";
  const isUp = condition === "up";
  const button = (kind: ActionKind, text: string, isEnabled = true, target = name) => (
    <Button disabled={!isEnabled} onClick={() => act(kind, target)}>
      {text}
    </Button>
  );
  const toggleSide = (each: string): void => {
    const next = side.includes(each) ? side.filter((other) => other !== each) : [...side, each];
    if (next.length === 0 || next.length === names.length) act("heal");
    else act("partition", next.sort().join(""));
  };
  return (
    <>
      <fieldset>
        <legend class="visually-hidden">Node to act on</legend>
        <div class="chips">
          {names.map((each) => (
            <Button key={each} aria-label={`Select ${each}`} aria-pressed={each === name} onClick={() => selectNode(each)}>
              {each}
            </Button>
          ))}
          {button("add", "Add node", spare !== undefined, spare)}
        </div>
      </fieldset>
      <Group title={`Send to ‹${name}›`}>
        {button("write", "Write", !isDown)}
        {button("read", "Read", !isDown)}
        {button("staleRead", "Stale read", !isDown)}
      </Group>
      <Group title={`Disturb ‹${name}›`}>
        {isDown ? button("restart", "Restart") : button("crash", "Crash")}
        {button("powerOff", "Cut power", !isDown)}
        {condition === "paused" ? button("resume", "Resume") : button("pause", "Pause", !isDown)}
        {hasSlowDisk === true ? button("fastDisk", "Fast disk") : button("slowDisk", "Slow disk")}
        {button("timeout", "Time out", isUp && role !== "leader" && role !== "learner")}
      </Group>
      <Group title={`Operate ‹${name}›`}>
        {button("transfer", "Make leader", !isRemoved && (role !== "leader" || !isUp))}
        {button("snapshot", "Snapshot", isUp)}
        {condition === "outside" ? button("add", "Add") : button("remove", "Remove", !isRemoved && names.length > 1)}
      </Group>
      <fieldset>
        <legend>Partition these nodes from the rest</legend>
        <div class="chips">
          {names.map((each) => (
            <Button
              key={each}
              aria-label={`Partition ${each}`}
              aria-pressed={side.includes(each)}
              onClick={() => toggleSide(each)}
            >
              {each}
            </Button>
          ))}
          {button("heal", "Heal", frame.value.partition.length > 0, "")}
        </div>
      </fieldset>
    </>
  );
}

function NewCluster({ link: { seed, nodes } }: { readonly link: Link }) {
  const submit = (event: SubmitEvent & { readonly currentTarget: HTMLFormElement }): void => {
    event.preventDefault();
    const fields = new FormData(event.currentTarget);
    load({ ...DEFAULT_LINK, seed: Number(fields.get("seed")), nodes: Number(fields.get("nodes")) }, true);
  };
  return (
    <form class="new-cluster" onSubmit={submit}>
      <label>
        Nodes
        <input class="input" name="nodes" type="number" required min={MIN_NODES} max={MAX_INITIAL_NODES} defaultValue={nodes} />
      </label>
      <label>
        Seed
        <input class="input" name="seed" type="number" required min={0} max={MAX_SEED} defaultValue={seed} />
      </label>
      <Button type="submit">New cluster</Button>
    </form>
  );
}
