/** Wraps the node's ports to measure them: how long syncs take, and the traffic with each peer. */
import { overriding } from "@quorate/raft/internal";
import type { Disk, DiskFile, Ports, Transport, TransportHandler } from "@quorate/raft/runtime";

/** The traffic with one peer since this process started. */
export interface PeerTraffic {
  bytesSent: number;
  bytesReceived: number;
  /** Dropped messages, and connections that ended or failed. */
  failures: number;
  /** Open connections that ended. */
  disconnects: number;
  isConnected: boolean;
  /** When the current connection last took a message, by `performance.now()`. */
  sentAt: number | null;
}

export interface PortMeters {
  /** By the peer's name. */
  readonly peers: Map<string, PeerTraffic>;
  /** `path`: within the data directory. */
  synced(path: string, seconds: number): void;
  /** The times of two consecutive messages on a peer's main connection. */
  readonly sent?: (before: number, now: number) => void;
}

export function meterPorts(ports: Ports, meters: PortMeters): Ports {
  return { ...ports, disk: meterDisk(ports.disk, meters), transport: meterTransport(ports.transport, meters.peers, meters.sent) };
}

function meterDisk(disk: Disk, meters: Pick<PortMeters, "synced">): Disk {
  return overriding(disk, {
    open: (path, mode, callback) =>
      disk.open(path, mode, (error, file) => callback(error, file === null ? null : meterFile(file, path, meters))),
  });
}

function meterFile(file: DiskFile, opened: string, meters: Pick<PortMeters, "synced">): DiskFile {
  return overriding(file, {
    sync: (callback) => {
      const startedAt = performance.now();
      file.sync((error) => {
        if (error === null) meters.synced(opened, (performance.now() - startedAt) / 1000);
        callback(error);
      });
    },
  });
}

function meterTransport(transport: Transport, peers: Map<string, PeerTraffic>, sent?: PortMeters["sent"]): Transport {
  return overriding(transport, {
    start: (handler) => transport.start(meterHandler(handler, peers)),
    setPeers: (wanted) => {
      for (const name of peers.keys()) if (!wanted.some((peer) => peer.name === name)) peers.delete(name);
      transport.setPeers(wanted);
    },
    send: (peer, channel, payload) => {
      const isSent = transport.send(peer, channel, payload);
      const traffic = trafficOf(peers, peer);
      if (isSent) traffic.bytesSent += payload.length;
      else traffic.failures += 1;
      if (sent !== undefined && channel === "main") {
        const now = performance.now();
        if (traffic.sentAt !== null) sent(traffic.sentAt, now);
        traffic.sentAt = isSent ? now : null;
      }
      return isSent;
    },
  });
}

function meterHandler(handler: TransportHandler, peers: Map<string, PeerTraffic>): TransportHandler {
  return overriding(handler, {
    opened: (peer, channel, hello) => {
      if (channel === "main") trafficOf(peers, peer).isConnected = true;
      handler.opened(peer, channel, hello);
    },
    closed: (peer, channel, reason, refused, rejected) => {
      const traffic = trafficOf(peers, peer);
      traffic.failures += 1;
      if (channel === "main" && traffic.isConnected) {
        traffic.isConnected = false;
        traffic.sentAt = null;
        traffic.disconnects += 1;
      }
      handler.closed(peer, channel, reason, refused, rejected);
    },
    received: (hello, channel, payload) => {
      trafficOf(peers, hello.name).bytesReceived += payload.length;
      handler.received(hello, channel, payload);
    },
  });
}

function trafficOf(peers: Map<string, PeerTraffic>, name: string): PeerTraffic {
  let traffic = peers.get(name);
  if (traffic === undefined) {
    traffic = { bytesSent: 0, bytesReceived: 0, failures: 0, disconnects: 0, isConnected: false, sentAt: null };
    peers.set(name, traffic);
  }
  return traffic;
}
