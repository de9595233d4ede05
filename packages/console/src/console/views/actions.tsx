/** The question that each action asks, and the request that it sends when the user confirms. */
import { signal } from "@preact/signals";
import {
  act,
  type ClusterState,
  ErrorResponse,
  fetchBackup,
  type KeyVersion,
  type MemberState,
  type ProcessAction,
  query,
  type StoreAlarm,
} from "../api.js";
import { HOW_TO_JOIN } from "../diagnosis.js";
import { brief, editable, formatBytes, formatKey, toBase64 } from "../format.js";
import { moveTo } from "../session.js";
import { consoleAt, setParameters } from "../state.js";
import { Advice } from "./advice.js";
import { ask, type Field } from "./confirm.js";
import { Value } from "./value.js";

/** The browser needs the backup's URL until it has written the file. */
const SAVE_MS = 60_000;

export function askToTransfer({ name }: MemberState): void {
  ask({
    title: `Transfer leadership to ${name}?`,
    body: <p>Writes wait for a moment while leadership moves. None is lost.</p>,
    verb: "Transfer",
    run: () => act("transfer", { name }).then(() => `${name} is now the leader`),
  });
}

export function askToAdd(): void {
  ask({
    title: "Add a member",
    body: (
      <>
        <p>
          The node at this address receives all data. Start it before or after you add it, <Advice text={HOW_TO_JOIN} />
        </p>
        <label class="stack">
          Peer address
          <input class="input mono" name="address" placeholder="10.0.0.4:2380" required autocomplete="off" />
        </label>
        <label class="row">
          <input type="checkbox" name="learner" /> Add as a learner, which does not vote
        </label>
      </>
    ),
    verb: "Add",
    async run(field) {
      const address = field("address").trim();
      await act("add-member", { address, learner: field("learner") !== "" });
      return `${address} was added`;
    },
  });
}

function Quorum({ voters }: { readonly voters: number }) {
  return (
    <p>
      The quorum will be {Math.floor(voters / 2) + 1} of {voters}.
    </p>
  );
}

export function askToPromote({ members }: ClusterState, { id, name }: MemberState): void {
  ask({
    title: `Promote ${name} to a voter?`,
    body: (
      <>
        <p>The learner must have caught up with the leader.</p>
        <Quorum voters={members.filter(({ voter }) => voter).length + 1} />
      </>
    ),
    verb: "Promote",
    run: () => act("promote-member", { id }).then(() => `${name} is now a voter`),
  });
}

export function askToRemove(state: ClusterState, { id, name, voter }: MemberState): void {
  const left = state.members.filter((member) => member.voter && member.id !== id).length;
  ask({
    title: `Remove ${name} from the cluster?`,
    body: (
      <>
        <p>The member stops, and can return only as a new member with an empty data directory.</p>
        {voter && left > 0 && <Quorum voters={left} />}
        {name === state.servedBy && <p>This member serves the console, so the page will disconnect.</p>}
      </>
    ),
    verb: "Remove",
    destructive: true,
    run: () => act("remove-member", { id }).then(() => `${name} was removed`),
  });
}

export function askToDisarm(alarm: StoreAlarm): void {
  ask({
    title: `Disarm the ${alarm.type} alarm?`,
    body: (
      <p>
        {alarm.type === "NOSPACE"
          ? "Writes are accepted again. If the data still exceeds the quota, the next write raises the alarm again."
          : "Health checks pass again. Disarming does not repair any data."}
      </p>
    ),
    verb: "Disarm",
    run: () => act("disarm", alarm).then(() => "The alarm was disarmed"),
  });
}

export function askToBackUp(): void {
  ask({
    title: "Download a backup?",
    body: (
      <p>
        The file contains every key and value, and is not encrypted. Restore it with <code>quorate restore</code>.
      </p>
    ),
    verb: "Download",
    isAbortable: true,
    async run(_field, closed) {
      const backup = await fetchBackup(closed);
      const link = document.createElement("a");
      link.href = URL.createObjectURL(backup);
      link.download = `quorate-${new Date().toISOString().slice(0, 19).replaceAll(":", "")}Z.backup`;
      link.click();
      setTimeout(() => URL.revokeObjectURL(link.href), SAVE_MS);
      return `Downloaded ${formatBytes(backup.size)}`;
    },
  });
}

const PROCESS_ACTIONS: Readonly<Record<ProcessAction, readonly [verb: string, effect: string, done: string]>> = {
  kill: ["Kill", "SIGKILL simulates a crash. The node keeps its data, and stays down until you restart it.", "was killed"],
  stop: ["Pause", "SIGSTOP freezes the process, like a long pause of its machine, until you resume it.", "was paused"],
  cont: ["Resume", "SIGCONT continues the process where it was paused.", "was resumed"],
  restart: ["Restart", "The node shuts down gracefully if it is running, and starts again with its data.", "is restarting"],
};

export function askToControl(state: ClusterState, name: string, action: ProcessAction): void {
  const [verb, effect, done] = PROCESS_ACTIONS[action];
  const isOwn = name === state.servedBy;
  const isRunning = (other: string): boolean =>
    state.processes?.some((each) => each.name === other && each.phase === "running") === true;
  const refuge = state.members.find((member) => member.name !== name && member.up && isRunning(member.name));
  const next = isOwn && action !== "restart" ? consoleAt(refuge?.clientUrl ?? null) : null;
  const warning =
    next !== null
      ? `This node serves the console, so the page moves to ${refuge?.name}.`
      : action === "restart"
        ? "This node serves the console, so the page disconnects for a moment."
        : `No other node is running, so the page disconnects until you type "restart ${name}" in the terminal.`;
  ask({
    title: `${verb} ${name}?`,
    body: (
      <>
        <p>{effect}</p>
        {isOwn && <p>{warning}</p>}
      </>
    ),
    verb,
    destructive: action === "kill",
    async run() {
      await act("process", { action, name });
      if (next !== null) moveTo(next);
      return `${name} ${done}`;
    },
  });
}

function ValueField({ text }: { readonly text: string }) {
  return (
    <label class="stack">
      Value
      <textarea class="input mono" name="value" rows={8} spellcheck={false} defaultValue={text} />
    </label>
  );
}

export function askToCreate(prefix: string): void {
  ask({
    title: "Create a key",
    body: (
      <>
        <label class="stack">
          Key
          <input class="input mono" name="key" defaultValue={prefix} required autocomplete="off" />
        </label>
        <ValueField text="" />
      </>
    ),
    verb: "Create",
    async run(field) {
      const key = toBase64(field("key"));
      await act("put", { key, value: toBase64(field("value")), modRevision: 0 });
      setParameters({ key });
      return "The key was created";
    },
  });
}

/**
 * Changes a key only if it is still at the version that the user has opened. After a conflict, `Conflict` shows the new version,
 * with a checkbox that consents to changing exactly that one. Pressing the button again is no consent, because it may be the second
 * half of a double press.
 */
function guardedChange(key: string, opened: KeyVersion) {
  /** Undefined if the key has been deleted. */
  const latest = signal<KeyVersion | undefined>(opened);
  /** Shows a remark about the key's lease, unless the key has lost it or no longer exists. */
  function IfLeased({ text }: { readonly text: string }) {
    return typeof latest.value?.lease === "string" ? text : null;
  }
  /** The labels of the checkbox for a key that has changed, and for one that has been deleted. */
  function Conflict({ ifChanged, ifDeleted }: { readonly ifChanged: string; readonly ifDeleted?: string }) {
    const current = latest.value;
    if (current === opened) return null;
    const [revision, consent] = current === undefined ? [0, ifDeleted] : [current.modRevision, ifChanged];
    return (
      <div class="stack version">
        <p>{current === undefined ? "The key no longer exists." : `The current value, at revision ${revision}:`}</p>
        {current !== undefined && <Value version={current} />}
        {consent !== undefined && (
          <label key={revision} class="choice">
            <input type="checkbox" name="revision" value={revision} required />
            {consent}
          </label>
        )}
      </div>
    );
  }
  async function attempt(field: Field, change: (modRevision: number) => Promise<void>): Promise<void> {
    try {
      await change(Number(field("revision") || opened.modRevision));
    } catch (error) {
      if (error instanceof ErrorResponse && error.status === 409)
        latest.value = (await query("history", { key, revision: 0, known: null }))?.versions[0];
      throw error;
    }
  }
  return { Conflict, IfLeased, attempt };
}

export function askToEdit(key: string, version: KeyVersion): void {
  const draft = editable(version.value.bytes);
  if (draft === null) return;
  const { Conflict, IfLeased, attempt } = guardedChange(key, version);
  ask({
    title: `Edit ${brief(formatKey(key))}`,
    body: (
      <>
        <ValueField text={draft.text} />
        <p class="muted">
          The value is saved only if nobody has changed the key in the meantime.
          <IfLeased text=" The key keeps its lease." />
        </p>
        <Conflict ifChanged="Overwrite this value" ifDeleted="Create the key again" />
      </>
    ),
    verb: "Save",
    async run(field) {
      await attempt(field, (modRevision) => act("put", { key, value: toBase64(draft.restore(field("value"))), modRevision }));
      return "The value was saved";
    },
  });
}

export function askToDelete(key: string, version: KeyVersion): void {
  const { Conflict, IfLeased, attempt } = guardedChange(key, version);
  ask({
    title: `Delete ${brief(formatKey(key))}?`,
    body: (
      <>
        <p>
          The key is deleted only if nobody has changed it in the meantime.
          <IfLeased text=" It has a lease. If it represents a lock, its holder loses the lock." />
        </p>
        <Conflict ifChanged="Delete this value" />
      </>
    ),
    verb: "Delete",
    destructive: true,
    run: (field) => attempt(field, (modRevision) => act("delete", { key, modRevision })).then(() => "The key was deleted"),
  });
}
