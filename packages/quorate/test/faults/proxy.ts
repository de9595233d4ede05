/** The fault proxy between one client and the members of a cluster. */
import { once } from "node:events";
import { type AddressInfo, createServer, type Server } from "node:net";
import { pause, present } from "@quorate/test-support";
import type { FrameFault, Freeze } from "./faults.js";
import { inject, matches } from "./inject.js";
import type { Step } from "./plan.js";
import { type Passing, Relay } from "./relay.js";

interface Listener {
  readonly server: Server;
  readonly relays: Relay[];
  /** The connections of each freeze in progress. New connections join them. */
  readonly freezes: Set<Relay[]>;
}

export class FaultProxy {
  readonly #listeners: Listener[] = [];
  readonly #onInjected: (step: Step) => void;
  #armed: { readonly step: Step<FrameFault>; skip: number }[] = [];

  constructor(onInjected: (step: Step) => void) {
    this.#onInjected = onInjected;
  }

  /** Opens an address whose connections go to these loopback endpoints in turn. */
  async listen(upstreams: readonly string[]): Promise<string> {
    const server = createServer({ allowHalfOpen: true, noDelay: true });
    const listener: Listener = { server, relays: [], freezes: new Set() };
    server.on("connection", (socket) => {
      const upstream = present(upstreams[listener.relays.length % upstreams.length], "upstream");
      const relay = new Relay(socket, Number(upstream.split(":")[1]), (passing) => this.#intercept(passing));
      listener.relays.push(relay);
      for (const frozen of listener.freezes) {
        relay.freeze();
        frozen.push(relay);
      }
    });
    this.#listeners.push(listener);
    await once(server.listen(0, "127.0.0.1"), "listening");
    return `127.0.0.1:${(server.address() as AddressInfo).port}`;
  }

  arm(step: Step<FrameFault>): void {
    this.#armed.push({ step, skip: step.skip });
  }

  /** Cancels the faults that have not fired. Silent connections stay silent: the client must abandon them by itself. */
  disarm(): void {
    this.#armed = [];
  }

  /** Takes effect synchronously, and resolves when the freeze is over. */
  async freeze(step: Step<Freeze>): Promise<void> {
    const { relays, freezes } = present(this.#listeners[step.detail % this.#listeners.length], "listener");
    const frozen = [...relays];
    if (frozen.some(({ isActive }) => isActive)) this.#onInjected(step);
    for (const relay of frozen) relay.freeze();
    freezes.add(frozen);
    await pause(step.durationMs);
    freezes.delete(frozen);
    for (const relay of frozen) relay.thaw(step.fault.ending);
  }

  close(): void {
    for (const { server, relays } of this.#listeners) {
      server.close();
      for (const relay of relays) relay.destroy();
    }
  }

  #intercept(passing: Passing): boolean {
    for (const [index, armed] of this.#armed.entries()) {
      if (!matches(armed.step, passing) || armed.skip-- > 0) continue;
      this.#armed.splice(index, 1);
      this.#onInjected(armed.step);
      inject(armed.step, passing);
      return true;
    }
    return false;
  }
}
