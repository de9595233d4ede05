/** What `quorate user`, `role` and `auth` are asked to do, and the parsing of their arguments. */
import { JOBS_PREFIX, ONCE_PREFIX, semaphorePrefix } from "../../protocol/index.js";
import type { CallSettings } from "../calls/connection.js";
import { usage } from "../failure.js";
import { type RangeArgs, rangeOf } from "../kv/settings.js";
import { shown } from "../parsing/values.js";
import { splitUser } from "./login-options.js";

export const ACCESS_TYPES = ["read", "write", "readwrite"] as const;
export type AccessType = (typeof ACCESS_TYPES)[number];

export type KeyRange = ReturnType<typeof rangeOf>;

export type NewPassword =
  | { readonly from: "argument"; readonly text: string }
  | { readonly from: "file"; readonly path: string }
  | { readonly from: "prompt" | "standardInput" };

export type AuthCommand =
  | { readonly kind: "enable" | "disable" | "status" | "userList" | "roleList" }
  /** Without a password, the user can only authenticate with a client certificate. */
  | { readonly kind: "userAdd"; readonly user: string; readonly password: NewPassword | null }
  | { readonly kind: "userPasswd"; readonly user: string; readonly password: NewPassword }
  | { readonly kind: "userDelete"; readonly user: string }
  | { readonly kind: "userGet"; readonly user: string; readonly detail: boolean }
  | { readonly kind: "grantRole" | "revokeRole"; readonly user: string; readonly role: string }
  | { readonly kind: "roleAdd" | "roleDelete" | "roleGet"; readonly role: string }
  | { readonly kind: "grantPermission"; readonly role: string; readonly type: AccessType; readonly ranges: readonly KeyRange[] }
  | { readonly kind: "revokePermission"; readonly role: string; readonly ranges: readonly KeyRange[] };

export interface AuthSettings extends CallSettings {
  readonly command: AuthCommand;
}

export interface NewPasswordArgs {
  readonly newPasswordFile?: string;
  readonly newUserPassword?: string;
  readonly interactive: string;
  /** False after `--no-password`. */
  readonly password?: boolean;
}

export interface PermissionArgs extends RangeArgs {
  readonly recipes?: true;
}

export function nameOf(what: "user" | "role", name: string): string {
  if (name === "") throw usage(`the ${what} name is empty: specify a name`);
  return name;
}

/** As in etcdctl, the argument is the whole name if an option says where the password comes from. */
export function userAdd(argument: string, args: NewPasswordArgs): AuthCommand {
  const option = passwordOption(args);
  if (option !== undefined) return { kind: "userAdd", user: nameOf("user", argument), password: option };
  const { name, password } = splitUser(argument);
  return {
    kind: "userAdd",
    user: nameOf("user", name),
    password: password === undefined ? typed(args) : { from: "argument", text: password },
  };
}

export interface ResetPasswordSettings {
  readonly directory: string;
  readonly password: NewPassword;
}

export function resetPasswordSettings(directory: string, args: NewPasswordArgs): ResetPasswordSettings {
  return { directory, password: passwordOption(args) ?? typed(args) };
}

export function userPasswd(user: string, args: NewPasswordArgs): AuthCommand {
  return { kind: "userPasswd", user: nameOf("user", user), password: passwordOption(args) ?? typed(args) };
}

function typed({ interactive }: NewPasswordArgs): NewPassword {
  return { from: interactive === "true" ? "prompt" : "standardInput" };
}

/** Returns null for `--no-password`, and undefined if no option was given. */
function passwordOption(args: NewPasswordArgs): NewPassword | null | undefined {
  if (args.interactive !== "true" && args.interactive !== "false")
    throw usage(`--interactive is ${shown(args.interactive)}: it must be true or false`);
  const given = new Map<string, NewPassword | null>();
  if (args.password === false) given.set("--no-password", null);
  if (args.newPasswordFile !== undefined) given.set("--new-password-file", { from: "file", path: args.newPasswordFile });
  if (args.newUserPassword !== undefined) given.set("--new-user-password", { from: "argument", text: args.newUserPassword });
  if (given.size > 1) throw usage(`${[...given.keys()].join(" and ")} cannot be combined: remove one of them`);
  return given.size === 1 ? [...given.values()][0] : undefined;
}

export function accessTypeOf(text: string): AccessType {
  const type = ACCESS_TYPES.find((each) => each === text.toLowerCase());
  if (type === undefined) throw usage(`the permission type is ${shown(text)}: it must be read, write or readwrite`);
  return type;
}

export function rangesOf(key: string, end: string | undefined, args: PermissionArgs): readonly KeyRange[] {
  const range = rangeOf(key, end, args);
  if (args.recipes !== true) return [range];
  if (args.prefix !== true)
    throw usage("--recipes needs --prefix: it covers the semaphores and jobs whose names have that prefix");
  const prefixes = [semaphorePrefix(key), ONCE_PREFIX + key, JOBS_PREFIX + key];
  return [range, ...prefixes.map((prefix) => rangeOf(prefix, undefined, args))];
}
