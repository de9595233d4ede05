import { invalidOption } from "../runtime/api/given-options.js";
import type { RaftNodeOptions } from "../runtime/api/node-options.js";
import { FUNCTION, STRING, SWITCH } from "../runtime/api/option-rules.js";
import { overriding } from "../runtime/overriding.js";
import type { Disk, Ports, Transport, TransportHandler } from "../runtime/ports.js";
import { detachedClock } from "./process/async-context.js";

interface Hooks {
  readonly wrapPorts?: (ports: Ports) => Ports;
  /** Set for Quorate's own wrappers, which need none of the precautions below. */
  readonly keepsNoBuffers?: boolean;
}

export const HOOKS = { wrapPorts: FUNCTION, keepsNoBuffers: SWITCH, clientCaFile: STRING };

type Options = Pick<RaftNodeOptions, "secret" | "tls">;

/** The clock is detached last, because the hook may replace it. */
export function wrappedPorts(ports: Ports, hooks: Hooks, options: Options): Ports {
  const wrapped = applyHook(ports, hooks, options);
  return { ...wrapped, clock: detachedClock(wrapped.clock) };
}

/** The transport, its handler and the files are class instances. A wrapper gets plain objects instead, which it can spread. */
function applyHook(ports: Ports, { wrapPorts, keepsNoBuffers = false }: Hooks, options: Options): Ports {
  if (wrapPorts === undefined) return ports;
  if (keepsNoBuffers) return wrapPorts(ports);
  let usesBuiltIn = false;
  const transport = overriding(ports.transport, {
    // A wrapper may delay or record payloads, or serve reads from a cache, and may forward `free` without knowing of it.
    // Buffers are therefore left to the garbage collector.
    free: () => undefined,
    start(handler) {
      usesBuiltIn = true;
      ports.transport.start(handler);
    },
  });
  const open: Disk["open"] = (path, mode, done) =>
    ports.disk.open(path, mode, (error, file) => done(error, file === null ? null : overriding(file, {})));
  const wrapped = wrapPorts({ ...ports, transport, disk: overriding(ports.disk, { open }) });

  const option = (["secret", "tls"] as const).find((each) => options[each] !== undefined);
  if (option === undefined) return wrapped;
  const refusal = (): Error | null =>
    usesBuiltIn
      ? null
      : invalidOption(
          option,
          undefined,
          "does not protect this node's messages, because wrapPorts replaced the built-in transport: remove the option, and authenticate and encrypt peer connections in your own transport",
        );
  return { ...wrapped, transport: guarded(wrapped.transport, refusal) };
}

/** Unlike `overriding`, this looks up a method on each call, because a program may replace it later to inject a fault. */
function guarded(transport: Transport, refusal: () => Error | null): Transport {
  const start = (handler: TransportHandler): void => {
    // A wrapper may start the built-in transport late, so only now is it certain that the program has replaced it.
    const listening = (): void => {
      const error = refusal();
      if (error === null) handler.listening();
      else handler.failed(error);
    };
    transport.start(overriding(handler, { listening }));
  };
  return new Proxy({} as Transport, {
    get: (_target, name: keyof Transport) => (name === "start" ? start : transport[name]?.bind(transport)),
  });
}
