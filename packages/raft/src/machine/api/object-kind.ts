/** Implements one kind of `host.objects`, with the definition's own methods on the routes and replicas that the host provides. */
import { invalid } from "../../runtime/api/given-options.js";
import { readMachineOptions } from "../../runtime/api/machine-options.js";
import { optionsOf } from "../../runtime/api/node-call-options.js";
import { hasPeerWithout } from "../../runtime/api/typed-call.js";
import type { KindPort } from "../../runtime/facade/objects-api.js";
import type { EventHandling, HandleOptions, MachineAdmin, MachineAdminOptions } from "../versioned/types.js";
import type { MachineCallOptions } from "./definition.js";
import { checkHandlers } from "./event-delivery.js";
import { failing } from "./watch.js";

/** The methods of a definition, without its types. */
interface Methods {
  at(target: unknown, options?: MachineCallOptions): object;
  watchQuery(target: unknown, query: string, options?: object): AsyncGenerator<unknown, void>;
  handle(node: never, handlers: never, options?: HandleOptions): EventHandling;
  adminOf(target: never, options: MachineAdminOptions, object?: string): MachineAdmin<unknown>;
}

export function bindKind(definition: Methods, port: KindPort): object {
  let isHandled = false;

  function watch(name: string, query: string, options?: object): AsyncGenerator<unknown, void> {
    try {
      return definition.watchQuery(port.route(name), query, options);
    } catch (error) {
      return failing(error);
    }
  }

  function admin(name: string, given?: MachineAdminOptions): MachineAdmin<unknown> {
    const [route, options] = [port.route(name), optionsOf("admin", given)];
    // The object can move, so each call finds its replica anew.
    const local = async (): Promise<MachineAdmin<unknown>> => {
      const { node, isShard } = await port.replica(name, options);
      return definition.adminOf(node as never, options, isShard ? name : undefined);
    };
    // A host of release 0.14.0 serves none of these calls through a route.
    const current = async (): Promise<MachineAdmin<unknown>> =>
      hasPeerWithout(route, "entryFormat4") ? await local() : definition.adminOf(route as never, options);
    return {
      timers: async (page) => (await current()).timers(page),
      events: async (page) => (await current()).events(page),
      cancelTimer: async (id) => (await current()).cancelTimer(id),
      dropEvent: async (id) => (await current()).dropEvent(id),
      repair: async (change) => (await local()).repair(change),
    };
  }

  function handle(handlers: object, given?: HandleOptions): EventHandling {
    const [byEvent, read] = [Object.fromEntries(checkHandlers(handlers)), readMachineOptions("handle", given)];
    // An object is one entity, whose messages must not overtake each other.
    const options = { ...read, concurrency: read.concurrency ?? 1 };
    if (isHandled)
      throw invalid(
        "handle was already called for this kind: pass all handlers in one call, or first close the result of the earlier call",
      );
    isHandled = true;
    const deliveries = new Set<EventHandling>();
    const removeHook = port.onReplica((node) => {
      const delivery = definition.handle(node as never, byEvent as never, options);
      deliveries.add(delivery);
      return () => delivery.close().finally(() => deliveries.delete(delivery));
    });
    let isClosed = false;
    const close: EventHandling["close"] = async (closeOptions) => {
      readMachineOptions("close", closeOptions);
      if (!isClosed) isHandled = false;
      isClosed = true;
      await Promise.all([removeHook(), ...Array.from(deliveries, (delivery) => delivery.close(closeOptions))]);
    };
    return { close, [Symbol.asyncDispose]: () => close() };
  }

  const call = (name: string, options?: MachineCallOptions): object => definition.at(port.route(name), options);
  return Object.assign(call, { watch, admin, handle, list: port.list, remove: port.remove });
}
