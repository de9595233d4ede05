/** The checks that watch every step of a run. */
import { nameAt, type Observer } from "../cluster.js";
import { Reference, type TraceRecord } from "../reference/index.js";
import type { PersistentStateChecker } from "./persistent-state-checker.js";
import type { RaftRules } from "./raft-rules.js";

/** The rules of Raft and the check of persistent state, as one observer. */
export function ruleObserver(rules: RaftRules, persistentState: PersistentStateChecker): Observer {
  return {
    started(name, raft) {
      rules.started(name, raft);
    },
    opened: (name, raft) => persistentState.opened(name, raft),
    sent: (from, to, message, raft) => persistentState.sent(from, to, message, raft),
    event(name, event, raft) {
      if (event.type === "peerConnected" && raft !== null) rules.peerRestarted(name, nameAt(event.name));
      rules.event(name, event);
      persistentState.event(name, event, raft);
    },
    stepped: (name) => rules.stepped(name),
    wiped: (name) => persistentState.wiped(name),
  };
}

/** Passes each record to the reference model and to the caller's `trace`. */
export function traceCheck(
  { withReference = true, trace }: { readonly withReference?: boolean; readonly trace?: (record: TraceRecord) => void },
  complain: (text: string) => never,
): ((record: TraceRecord) => void) | null {
  if (!withReference) return trace ?? null;
  const reference = new Reference();
  return (record) => {
    trace?.(record);
    const refusal = reference.accept(record);
    if (refusal !== null) complain(`the reference model rejects a step: ${refusal}`);
  };
}
