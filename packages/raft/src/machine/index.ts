/** Typed state machines: `defineMachine`, its errors and its types. */

export { defineMachine } from "./api/define-machine.js";
export type * from "./api/definition.js";
export { plainCopy } from "./drafts/plain-copy.js";
export type { MachineCodec } from "./values/codec.js";
export { CommandError, Rejection } from "./values/errors.js";
export type {
  CommandArguments,
  CommandContext,
  DefinedMachine,
  EventContext,
  EventHandlers,
  EventHandling,
  HandleOptions,
  MachineAdmin,
  MachineAdminOptions,
  MachineCommands,
  ObjectEventContext,
  PageOptions,
  PendingEvent,
  PendingTimer,
  RepairContext,
  VersioningOptions,
} from "./versioned/types.js";
