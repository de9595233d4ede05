/** The full name of an object is `KIND/NAME`. If it has a group of its own, that group has this name, and its record has the kind. */

import { encodeUtf8 } from "../../../core/utf8.js";
import { RaftError } from "../../api/errors.js";
import { invalidValue, shown } from "../../api/given-options.js";
import { readOption, STRING } from "../../api/option-rules.js";
import { checkGroupName, MAX_GROUP_NAME_BYTES } from "../../api/options.js";
import { notExecuted } from "../../group/outcomes.js";
import type { GroupName } from "./group-record.js";

export interface ObjectName extends GroupName {
  readonly kind: string;
}

/** Throws a RaftError if `name` is invalid. */
export function groupOfObject(kind: string, name: string): ObjectName {
  if (readOption("the object's name", STRING, name) === "") throw invalidValue("the object's name", name, "it must not be empty");
  const group = `${kind}/${name}`;
  // A character takes at most three bytes, so most names need not be encoded.
  if (3 * group.length > MAX_GROUP_NAME_BYTES) checkGroupName(group);
  return { name: group, kind };
}

/** Returns null if no object can have this full name. */
export function objectNamed(name: string): ObjectName | null {
  const slash = name.indexOf("/");
  return slash > 0 && slash < name.length - 1 && (encodeUtf8(name)?.length ?? Infinity) <= MAX_GROUP_NAME_BYTES
    ? { name, kind: name.slice(0, slash) }
    : null;
}

/** The name by which a program calls an object. */
export function nameOfObject({ name }: GroupName): string {
  return name.slice(name.indexOf("/") + 1);
}

/** The error for a call that expects an object and has found a group without a kind, or the reverse. */
export function nameTaken({ name, kind }: GroupName): RaftError {
  const message =
    kind === undefined
      ? `the group ${shown(name)} is not an object, but belongs to stateMachine: call it through host.route, or use another name`
      : `the group ${shown(name)} is an object: call it through host.objects, or use another name`;
  return notExecuted("invalidArgument", message, { reason: "groupExists", value: name });
}

/** `cause` is the `Rejection` with which a command has declined to create it. */
export function noSuchObject({ name }: ObjectName, cause?: Error): RaftError {
  const why = cause === undefined ? ": its first command creates it" : `, and the command did not create it: ${cause.message}`;
  const detail = { outcome: "not-executed", retry: "never", reason: "groupNotFound", value: name, cause } as const;
  return new RaftError("closed", `there is no object ${shown(name)}${why}`, detail);
}

/** Why a host does not run its replica of an object. */
export function lacksKind(kind: string): string {
  return `the option objects lacks the kind ${shown(kind)}: deploy code that has it`;
}
