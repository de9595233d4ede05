/** Wraps a node's ports for tests: the network can be partitioned, and the disk skips syncs. */
import type { OpenExtras } from "@quorate/raft";

type Ports = Parameters<NonNullable<OpenExtras["wrapPorts"]>>[0];
type Disk = Ports["disk"];
type Transport = Ports["transport"];

export interface Cuts {
  /** `peer` is a name or an address. */
  isCutTo(peer: string): boolean;
  isCutFrom(peer: string): boolean;
}

export function testPorts(ports: Ports, cuts: Cuts): Ports {
  return { ...ports, disk: unsynced(ports.disk), transport: cuttable(ports.transport, cuts) };
}

/**
 * Skips syncs, which makes tests fast on slow disks. This is safe because only a power failure, not a killed process, loses
 * unsynced writes. The callbacks still run asynchronously, as with a real disk.
 */
function unsynced(disk: Disk): Disk {
  const later = (callback: (error: null) => void): void => void setImmediate(callback, null);
  return {
    location: disk.location,
    open: (path, mode, callback) =>
      disk.open(path, mode, (error, file) => {
        if (file === null) return callback(error, null);
        callback(null, {
          path: file.path,
          read: (position, length, done) => file.read(position, length, done),
          write: (position, data, done) => file.write(position, data, done),
          sync: later,
          truncate: (length, done) => file.truncate(length, done),
          size: (done) => file.size(done),
          close: (done) => file.close(done),
        });
      }),
    list: (path, callback) => disk.list(path, callback),
    makeDirectory: (path, callback) => disk.makeDirectory(path, callback),
    rename: (from, to, callback) => disk.rename(from, to, callback),
    remove: (path, callback) => disk.remove(path, callback),
    syncDirectory: (_path, callback) => later(callback),
    lock: (callback) => disk.lock(callback),
    checkLock: () => disk.checkLock?.() ?? null,
    unlock: (callback) => disk.unlock(callback),
  };
}

/** Messages between two sides of a partition are lost silently, as behind a firewall that drops them. */
function cuttable(transport: Transport, cuts: Cuts): Transport {
  return {
    check: (callback) => (transport.check === undefined ? callback(null) : transport.check(callback)),
    start: (handler) =>
      transport.start({
        listening: () => handler.listening(),
        hello: () => handler.hello(),
        vet: (hello, dialledAt) => handler.vet?.(hello, dialledAt) ?? null,
        foundToBeCopy: (reason) => handler.foundToBeCopy?.(reason),
        greet: (hello, direction) => handler.greet(hello, direction),
        opened: (peer, channel, hello) => handler.opened(peer, channel, hello),
        closed: (peer, channel, reason, refused) => handler.closed(peer, channel, reason, refused),
        silent: (peer) => handler.silent?.(peer),
        received: (hello, channel, payload) => {
          // Messages that were in flight when the partition began are dropped too.
          if (!cuts.isCutFrom(hello.name)) handler.received(hello, channel, payload);
        },
        warning: (message) => handler.warning(message),
        failed: (error) => handler.failed(error),
      }),
    setPeers: (peers) => transport.setPeers(peers),
    send: (peer, channel, payload) => cuts.isCutTo(peer) || transport.send(peer, channel, payload),
    flush: () => transport.flush(),
    takeReadActivity: () => transport.takeReadActivity(),
    identify: (address, callback) =>
      transport.identify === undefined ? callback("unknown") : transport.identify(address, callback),
    close: (callback) => transport.close(callback),
  };
}
