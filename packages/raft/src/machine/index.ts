/** Typed state machines: `defineMachine`, its errors and its types. */
export type { MachineCodec } from "./codec.js";
export { defineMachine } from "./define-machine.js";
export type { DefinedMachine } from "./defined-machine.js";
export type * from "./definition.js";
export { CommandError, Rejection } from "./errors.js";
export { plainCopy } from "./plain-copy.js";
export type {
  CommandContext,
  EventContext,
  EventHandlers,
  EventHandling,
  HandleOptions,
  MachineAdmin,
  MachineAdminOptions,
  PageOptions,
  PendingEvent,
  PendingTimer,
  RepairContext,
  VersioningOptions,
} from "./versioned/types.js";
