/** The intended differences from etcd. docs/reference/etcd-compatibility.md gives the reason for each. */
import { Election } from "../../../src/protocol/gen/election_pb.js";
import { KV } from "../../../src/protocol/gen/kv_pb.js";
import { Lock } from "../../../src/protocol/gen/lock_pb.js";
import { GrpcCode } from "../../../src/transport/grpc/status.js";
import { type Answer, isDenial } from "./auth-answers.js";
import type { Asked } from "./auth-requests.js";

export interface Caller {
  readonly user: string;
  /** `outdated`: users or roles have changed since the login. `revoked`: so has this user's password, or the user is gone. */
  readonly token: "none" | "forged" | "current" | "outdated" | "revoked";
}

export interface Comparison {
  readonly request: Asked;
  readonly caller: Caller;
  readonly tokens: "simple" | "jwt";
  readonly theirs: Answer;
  readonly ours: Answer;
}

const says = (answer: Answer, text: string): boolean => "error" in answer && answer.error.includes(text);

const isRecipe = ({ method }: Asked): boolean => method.parent === Lock || method.parent === Election;

interface Range {
  readonly key: Uint8Array;
  readonly rangeEnd?: Uint8Array;
}

function rangesIn(value: unknown): Range[] {
  if (typeof value !== "object" || value === null) return [];
  return "key" in value ? [value as Range] : Object.values(value).flatMap(rangesIn);
}

/** An end that is empty or a zero byte has a special meaning. */
function isReversed({ key, rangeEnd }: Range): boolean {
  return (rangeEnd?.[0] ?? 0) !== 0 && Buffer.compare(rangeEnd ?? key, key) < 0;
}

export const DIFFERENCES: Readonly<Record<string, (comparison: Comparison) => boolean>> = {
  "a JWT ends with its password or user": ({ tokens, caller, ours }) =>
    tokens === "jwt" && caller.token === "revoked" && says(ours, "invalid auth token"),
  "the Lock and Election services keep the status code": ({ request, theirs, ours }) =>
    isRecipe(request) && "error" in theirs && theirs.code === GrpcCode.UNKNOWN && says(ours, theirs.error),
  "Observe reports a denial": ({ request, theirs, ours }) =>
    request.method === Election.method.observe && says(theirs, "ended without a message") && isDenial(ours),
  "a transaction without keys needs a current token": ({ request, caller, ours }) =>
    request.method === KV.method.txn && caller.token !== "current" && isDenial(ours) && rangesIn(request.fields).length === 0,
  "a reversed range is denied": ({ request, ours }) =>
    says(ours, "permission denied") && rangesIn(request.fields).some(isReversed),
};
