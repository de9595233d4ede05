/**
 * The reports that a `serve` process sends to its parent, once a second and on every change. They go over the IPC channel if
 * there is one, and to standard output with `--json-status`. The receiver validates them, because they come from another process.
 */
import { z } from "zod";

const count = z.number().int().nonnegative();

const statusReport = z.object({
  type: z.literal("status"),
  name: z.string(),
  pid: count,
  /** The URL for clients. */
  clientUrl: z.string(),
  state: z.enum(["founding", "joining", "running", "removed", "failed", "closed"]),
  failure: z.string().nullable(),
  role: z.enum(["follower", "preCandidate", "candidate", "leader"]),
  term: count,
  /** The leader's name. */
  leader: z.string().nullable(),
  commitIndex: count,
  lastApplied: count,
  snapshotIndex: count,
  /** Connected peers, and all peers. */
  connectedPeers: count,
  peers: count,
});

const eventReport = z.object({
  type: z.literal("event"),
  level: z.enum(["info", "warning", "error"]),
  text: z.string(),
});

const report = z.discriminatedUnion("type", [statusReport, eventReport]);

export type StatusReport = Readonly<z.infer<typeof statusReport>>;
export type EventReport = Readonly<z.infer<typeof eventReport>>;
export type Report = StatusReport | EventReport;
export type EventLevel = EventReport["level"];

/** The report in a message, or null. */
export function parseReport(message: unknown): Report | null {
  return report.safeParse(message).data ?? null;
}
