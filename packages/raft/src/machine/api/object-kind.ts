/** Implements one kind of `host.objects`, with the definition's own methods on the routes and replicas that the host provides. */
import { invalid } from "../../runtime/api/given-options.js";
import { readMachineOptions } from "../../runtime/api/machine-options.js";
import { optionsOf } from "../../runtime/api/node-call-options.js";
import type { KindPort } from "../../runtime/facade/objects-api.js";
import type { EventContext, EventHandling, HandleOptions, MachineAdmin, MachineAdminOptions } from "../versioned/types.js";
import type { MachineCallOptions } from "./definition.js";
import { checkHandlers } from "./event-delivery.js";
import { failing } from "./watch.js";

/** The methods of a definition, without its types. */
interface Methods {
  at(target: unknown, options?: MachineCallOptions): object;
  watchQuery(target: unknown, query: string, options?: object): AsyncGenerator<unknown, void>;
  handle(node: never, handlers: never, options?: HandleOptions): EventHandling;
  admin(node: never, options?: MachineAdminOptions): object;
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

  /** The object can move, so each call finds its replica anew. */
  function admin(name: string, given?: MachineAdminOptions): MachineAdmin<unknown> {
    port.checkName(name);
    const options = optionsOf("admin", given);
    const current = async (): Promise<MachineAdmin<unknown>> =>
      definition.admin((await port.replica(name, options)) as never, options) as MachineAdmin<unknown>;
    return {
      timers: async (page) => (await current()).timers(page),
      events: async (page) => (await current()).events(page),
      cancelTimer: async (id) => (await current()).cancelTimer(id),
      dropEvent: async (id) => (await current()).dropEvent(id),
      repair: async (change) => (await current()).repair(change),
    };
  }

  function handle(handlers: object, given?: HandleOptions): EventHandling {
    const [byEvent, options] = [checkHandlers(handlers), readMachineOptions("handle", given)];
    if (isHandled)
      throw invalid(
        "handle was already called for this kind: pass all handlers in one call, or first close the result of the earlier call",
      );
    isHandled = true;
    const deliveries = new Set<EventHandling>();
    const removeHook = port.onReplica((node, name) => {
      const named = Array.from(byEvent, ([event, handler]) => [
        event,
        (payload: unknown, context: EventContext) => handler(payload, Object.assign(context, { name })),
      ]);
      const delivery = definition.handle(node as never, Object.fromEntries(named) as never, options);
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
