/**
 * Measures the round-trip time to another member, including its event loop. The probe connects to the peer port, half-closes, and
 * waits for the member to close its side. It uses no peer protocol message, so it works between all versions.
 */
import { connect } from "node:net";
import { parseAddress, rotatingLookup } from "@quorate/raft/internal";

const TIMEOUT_MS = 5000;

export class PeerProbe {
  readonly #inFlight = new Set<string>();
  readonly #measured: (name: string, seconds: number) => void;

  constructor(measured: (name: string, seconds: number) => void) {
    this.#measured = measured;
  }

  /** `address`: host:port. One probe per member at a time. */
  probe(name: string, address: string): void {
    const target = parseAddress(address);
    if (target === null || this.#inFlight.has(name)) return;
    this.#inFlight.add(name);
    const socket = connect({ ...target, lookup: rotatingLookup(0, TIMEOUT_MS), noDelay: true, timeout: TIMEOUT_MS });
    let askedAt = 0;
    socket.once("connect", () => {
      askedAt = performance.now();
      socket.end();
    });
    socket.once("end", () => this.#measured(name, (performance.now() - askedAt) / 1000));
    // A member that can't be reached has no round trip. Other metrics count that.
    socket.on("error", () => undefined);
    socket.once("timeout", () => socket.destroy());
    socket.once("close", () => this.#inFlight.delete(name));
    socket.unref();
    socket.resume();
  }
}
