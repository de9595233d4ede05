/** Proposes one attempt of a command whose session belongs to a remote client. That client numbers and retries its commands. */
import type { RaftError } from "../../api/errors.js";
import { invalid } from "../../api/given-options.js";
import type { ProposeResult, SessionPosition } from "../../api/node.js";
import { type GiveUp, type Settle, settleNow } from "../outcomes.js";
import type { SettleProposal } from "../proposals/proposal.js";
import { micros, type RequestTarget, recordRefusal, refuseSize, submitSessionRequest } from "../requests.js";
import { encodeSessionRequest } from "../session-table/request.js";
import { errorOf } from "./client-session.js";

/** A batch has entries of one type. In the lane of plain commands, these would split the batches wherever the types alternate. */
const LANE = "remote sessions";

export function relayCommand(
  node: RequestTarget,
  position: SessionPosition,
  command: Uint8Array,
  timeoutMs: number | undefined,
  caller: string,
  settle: Settle<ProposeResult>,
): GiveUp | null {
  const refusal = checkPosition(position) ?? refuseSize(node, command);
  if (refusal !== null) return settleNow(settle, recordRefusal(node, refusal));
  const { id, sequence, lowestWaiting } = position;
  const request = encodeSessionRequest({ kind: "command", session: id, sequence, lowestWaiting, command }, node.proposals.room);
  const applied: SettleProposal = (error, _position, reply) => {
    if (reply?.type === "result") settle(null, reply);
    // A client does not send numbers that it has given up, so the ID now belongs to another client, or this copy is late.
    else settle(error ?? errorOf(reply?.type === "forgotten" ? { type: "expired" } : (reply ?? null), id, false), null);
  };
  const call = { start: node.clock.now(), timeout: micros(timeoutMs) };
  return submitSessionRequest(node, request, { time: call.start + call.timeout, call }, applied, caller === "" ? LANE : caller);
}

function checkPosition({ sequence, lowestWaiting }: SessionPosition): RaftError | null {
  if (sequence >= lowestWaiting) return null;
  return invalid(`session has sequence ${sequence} and lowestWaiting ${lowestWaiting}: sequence must not be below lowestWaiting`);
}
