/** The transport of a cluster with one member. It listens on no port and has no peers. */
import type { Ports, TransportHandler } from "@quorate/raft/runtime";

const NO_PEERS: Ports["transport"] = {
  start: (handler: TransportHandler) => handler.listening(),
  setPeers() {},
  send: () => false,
  flush() {},
  takeReadActivity: () => false,
  close: (done) => done(),
};

export function withoutPeers(ports: Ports): Ports {
  return { ...ports, transport: NO_PEERS };
}
