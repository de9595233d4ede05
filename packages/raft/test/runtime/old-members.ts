import { onTestFinished } from "vitest";
import { wrap } from "../../src/runtime/controlled-time.js";
import type { PeerHello } from "../../src/runtime/ports.js";
import { TransportEvents } from "../../src/runtime/process/transport-events.js";
import { FEATURES } from "../../src/runtime/wire/features.js";
import { Endpoint } from "../../src/sim/ports/virtual-endpoint.js";

/** On the virtual network, the members in the result speak the protocol of release 0.14.0 from their next handshake on. */
export function oldMembers(...names: string[]): Set<string> {
  const old = new Set(names);
  const lowered = (hello: PeerHello, name = hello.name) => (old.has(name) ? { ...hello, version: FEATURES.base } : hello);
  const restorers = [
    wrap(
      Endpoint.prototype,
      "hello",
      (original) =>
        function () {
          const hello = original.call(this) as PeerHello | undefined;
          return hello && lowered(hello);
        },
    ),
    // A connection has the lower version at both ends. Otherwise the old member would find that all hosts have been upgraded.
    wrap(
      TransportEvents.prototype,
      "opened",
      (original) =>
        function (name, channel, hello) {
          return original.call(this, name, channel, lowered(hello as PeerHello, (this as TransportEvents).hello().name));
        },
    ),
  ];
  onTestFinished(() => {
    for (const restore of restorers) restore();
  });
  return old;
}
