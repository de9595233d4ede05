/** What the user can do to a simulated cluster. A run is fully determined by its setup and its list of actions. */
import { NAMES } from "./limits.js";

const NODE = new RegExp(`^[${NAMES}]$`);
const NODES = new RegExp(`^[${NAMES}]{1,${NAMES.length}}$`);

/** The form of each action's target. */
const TARGETS = {
  write: NODE,
  read: NODE,
  staleRead: NODE,
  crash: NODE,
  powerOff: NODE,
  restart: NODE,
  pause: NODE,
  resume: NODE,
  timeout: NODE,
  slowDisk: NODE,
  fastDisk: NODE,
  snapshot: NODE,
  transfer: NODE,
  add: NODE,
  remove: NODE,
  /** The nodes on one side. */
  partition: NODES,
  heal: /^$/,
  /** The ID of a message in flight. */
  drop: /^\d{1,9}$/,
} as const;

export type ActionKind = keyof typeof TARGETS;

export interface Action {
  readonly kind: ActionKind;
  readonly target: string;
}

export interface TimedAction extends Action {
  readonly at: number;
}

export function parseAction(kind: string, target: string): Action | null {
  if (!Object.hasOwn(TARGETS, kind)) return null;
  return TARGETS[kind as ActionKind].test(target) ? { kind: kind as ActionKind, target } : null;
}
