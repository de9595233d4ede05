/** What a group needs from the process that hosts it. process/host-process.ts and process/peers.ts implement and describe it. */
import type { Configuration, MemberRecord } from "../../core/membership/configuration.js";
import type { MemberId, Micros } from "../../core/types.js";
import type { NodeOptions } from "../api/options.js";
import type { StateMachine } from "../api/state-machine.js";
import type { Channel, Clock, PeerAddress, PeerHello, Random } from "../ports.js";
import type { Task } from "../task.js";
import type { FounderRecord } from "../wire/notes.js";
import type { Group } from "./group.js";
import type { LoadedState } from "./machine/state-loader.js";
import type { TimeSlices } from "./machine/time-slices.js";
import type { NodeStorage, StoredGroup } from "./storage.js";

export interface GroupProcess {
  readonly options: NodeOptions;
  readonly clusterId: Uint8Array;
  readonly clock: Clock;
  readonly random: Random;
  readonly slices: TimeSlices;
  readonly peers: GroupPeers;
  places: readonly PeerAddress[];
  readonly idleHeartbeatMicros: Micros;
  readonly isInitialMember: boolean;
  readonly diskShortage: string | null;
  storageOf(group: StoredGroup): Task<NodeStorage>;
  giveUpDirectory(group: Group, done: () => void): void;
  initialConfigurationOf(incarnation: bigint, initialMembers: readonly FounderRecord[]): Configuration | null;
  begin(group: Group, loaded: LoadedState<StateMachine>): void;
  end(group: Group, done: () => void): void;
  flush(): void;
  watchReads(): () => boolean;
}

export interface GroupPeers {
  readonly dialled: readonly PeerAddress[];
  readonly connected: readonly { readonly name: string; readonly member: MemberId; readonly boot: number }[];
  look(group: number, members: readonly MemberRecord[], places?: readonly PeerAddress[]): void;
  connectedAs(name: string): MemberId | null;
  reaches(id: MemberId): boolean;
  helloOf(id: MemberId): PeerHello | null;
  reachedAt(id: MemberId): string | null;
  speaks(name: string, version: number): boolean;
  wayTo(to: MemberId, channel: Channel): string | null;
  send(name: string, payload: Uint8Array, channel?: Channel): boolean;
  free(bytes: Uint8Array): void;
}
