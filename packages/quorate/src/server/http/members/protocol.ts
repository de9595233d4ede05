/**
 * The protocol between `quorate member` and a node: JSON over HTTP on the client port. It carries information that etcd's API
 * lacks, above all a learner's replication progress. Both sides validate what they read.
 *
 * `GET /quorate/v1/members` returns a `MembersView`. `POST /quorate/v1/members/change` takes a `ChangeRequest` and streams JSON
 * lines: any number of `progress`, and then `done` or `error`. Every node accepts both requests. Only the leader knows a
 * learner's progress, so the view names the leader.
 */
import { z } from "zod";

const index = z.number().int().nonnegative();
const names = z.array(z.string()).readonly();

const memberView = z.object({
  name: z.string(),
  /** Hexadecimal, as etcd's clients show it. */
  id: z.string(),
  address: z.string(),
  /** The address with the responding node's scheme. Earlier versions do not send it. */
  peerUrl: z.string().optional(),
  clientUrls: names,
  /** False if the member was added but has never connected. */
  started: z.boolean(),
  /** Why the node at the address of a member that has not started cannot join. */
  obstacle: z.string().optional(),
  voter: z.boolean(),
  leader: z.boolean(),
  /** Whether the member is connected to the responding node. True for that node itself. */
  connected: z.boolean(),
  /** Why the responding node's last attempt to connect to the member failed. */
  dialFailure: z.string().optional(),
  /** The last log index known to be replicated to the member. Null unless the responding node is the leader. */
  matchIndex: index.nullable(),
});

const membersView = z.object({
  clusterId: z.string(),
  /** The name and the state of the responding node. */
  answeredBy: z.string(),
  state: z.string(),
  /** What the node is waiting for, if it has lost part of its log. */
  recovering: z.string().nullable().optional(),
  leader: z.object({ name: z.string(), clientUrls: names }).nullable(),
  lastLogIndex: index,
  members: z.array(memberView),
  configuration: z.object({
    index,
    committed: z.boolean(),
    joint: z.boolean(),
    staged: z.object({ promote: names, remove: names, demote: names }).nullable(),
  }),
});

const newMember = z.object({
  name: z.string().optional(),
  address: z.string(),
  /** Present if the address was given as a URL. */
  scheme: z.enum(["http", "https"]).optional(),
});

const wantedChange = z.discriminatedUnion("kind", [
  z.object({ kind: z.literal("add"), members: z.array(newMember), learner: z.boolean() }),
  z.object({ kind: z.literal("remove"), names }),
  z.object({ kind: z.literal("replace"), remove: names, add: z.array(newMember) }),
  z.object({ kind: z.literal("promote"), names }),
  z.object({ kind: z.literal("demote"), names }),
  z.object({ kind: z.literal("cancel") }),
  z.object({ kind: z.literal("wait") }),
]);

export const changeRequest = z.object({
  change: wantedChange,
  timeoutMs: z.number().positive().max(86_400_000),
  force: z.boolean().optional(),
});

const progress = z.object({
  configurationIndex: index,
  committed: z.boolean(),
  joint: z.boolean(),
  /** Names, or addresses of members without a known name. */
  waitingFor: names,
  /** Why a reachable member cannot be added. */
  obstacles: names.optional(),
  catchingUp: z.array(
    z.object({ name: z.string(), matchIndex: index.nullable(), lastLogIndex: index, receivesSnapshot: z.boolean() }),
  ),
});

const changeLine = z.union([
  z.object({ progress }),
  z.object({ done: z.object({ configurationIndex: index }) }),
  z.object({ error: z.object({ code: z.string(), message: z.string(), outcome: z.string(), retry: z.string() }) }),
]);

export type MemberView = Readonly<z.infer<typeof memberView>>;
export type MembersView = Readonly<z.infer<typeof membersView>>;
export type WantedMemberChange = Readonly<z.infer<typeof wantedChange>>;
export type ChangeRequest = Readonly<z.infer<typeof changeRequest>>;
export type ChangeProgress = Readonly<z.infer<typeof progress>>;
export type ChangeLine = Readonly<z.infer<typeof changeLine>>;

/** Returns null if the text is not a valid view. */
export function parseMembersView(text: string): MembersView | null {
  return parsed(membersView, text);
}

/** Returns null if the text is not a valid line. */
export function parseChangeLine(text: string): ChangeLine | null {
  return parsed(changeLine, text);
}

function parsed<T>(schema: z.ZodType<T>, text: string): T | null {
  try {
    const result = schema.safeParse(JSON.parse(text));
    return result.success ? result.data : null;
  } catch {
    return null;
  }
}
