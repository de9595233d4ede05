/** A machine that only emits events. */
import { defineMachine, type EventContext } from "../../src/index.js";

export const post = defineMachine({
  version: 1,
  initial: {},
  events: Object.create(null) as Record<string, number>,
  commands: {
    send(_state, name: string, count: number) {
      for (let index = 0; index < count; index += 1) this.emit(name, index);
    },
  },
});

export type Handler = (payload: number, context: EventContext) => unknown;
