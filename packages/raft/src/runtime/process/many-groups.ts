/** What a host with many groups adds to its process. runtime/host implements it, and a standalone node has none of it. */

import type { MemberId, Micros } from "../../core/types.js";
import type { PeerHello } from "../ports.js";
import type { Task } from "../task.js";
import type { Summoner } from "../wire/messages.js";
import type { Echo } from "../wire/notes.js";
import type { RoutedNote } from "../wire/routed-notes.js";
import type { DirectoryOptions, FindOthers } from "./data-directory.js";

/** host/health/silence-watch.ts implements and describes it. */
export interface PeerWatch {
  begin(): void;
  end(): void;
  opened(member: MemberId): void;
  upSince(member: MemberId): Micros | null;
  heardAt(member: MemberId): Micros | null;
  handledThrough(member: MemberId): Micros;
  noteActivity(member: MemberId): void;
  noteAlive(member: MemberId, echo: Echo | null): void;
  noteSignOfLife(member: MemberId): void;
  heartbeatsDueSince(member: MemberId): Micros;
}

/** A group's data that no running replica keeps up to date. */
export interface IdleData {
  readonly group: number;
  /** Names the group, and says why its data stays and what to do about it. */
  readonly subject: string;
  readonly text: string;
  /** What is expected to happen to it without an operator. */
  readonly change: "starts" | "leaves" | "none";
}

/** A host's part in a purge (purge/scrub.ts). Both calls throw once the host is closing. */
export interface HostPurge {
  /** How many election timeouts a scrub waits for idle data to change. */
  readonly settleTimeouts: number;
  idleData(): readonly IdleData[];
  /** Removes the names of removed groups from the host's own files. */
  eraseNames(): Task<void>;
}

export interface ManyGroups extends Pick<DirectoryOptions, "beforeBoot" | "onPinned"> {
  /** See RaftOptions. Requires that peer processes are monitored. */
  readonly idleHeartbeatMicros: Micros;
  readonly others: FindOthers;
  readonly purge?: HostPurge;
  /** The numbers of the groups whose local replica has failed, been closed, or cannot be started. */
  readonly stoppedGroups?: () => readonly number[];
  readonly onRoutedNote?: (from: PeerHello, note: RoutedNote) => void;
  /** A Raft message has arrived for a group that does not run here, and was dropped. */
  readonly onStrayMessage?: (group: number, summoner: Summoner | null) => void;
  /** Whether the last attempt to start the group here has failed. */
  readonly cannotRun?: (group: number) => boolean;
  /** A main connection has opened under this name. */
  readonly onConnected?: (name: string) => void;
  /** Called once per heartbeat interval. */
  readonly onTick?: () => void;
}
