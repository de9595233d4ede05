/** `quorate user`, `role` and `auth`, with the names and options of etcdctl. */
import type { Command } from "commander";
import { addCallOptions, type CallArgs, callSettings } from "../calls/connection.js";
import { notes } from "../parsing/help-notes.js";
import {
  type AuthCommand,
  type AuthSettings,
  accessTypeOf,
  type NewPasswordArgs,
  nameOf,
  type PermissionArgs,
  type ResetPasswordSettings,
  rangesOf,
  resetPasswordSettings,
  userAdd,
  userPasswd,
} from "./settings.js";

type Ask = (command: AuthCommand, args: CallArgs) => Promise<void>;

const AUTH_HELP = `
Create the root user, and then enable authentication:
  quorate user add root
  quorate auth enable

A client port beyond loopback is closed until then, so add --data DIRECTORY on a member's machine.
`;

const ROLE_HELP = `
Let a user read and write the keys that start with app/:
  quorate role add app --user root
  quorate role grant-permission app readwrite app/ --prefix --user root
  quorate user grant-role worker app --user root
`;

export function addAuth(program: Command, take: (settings: AuthSettings) => Promise<void>): void {
  const ask: Ask = (command, args) => take({ ...callSettings(args), command });
  const group = (name: string, description: string): Command => program.command(name).description(description).helpCommand(false);
  const user = group("user", "List or change the users.");
  const role = group("role", "List or change the roles and their permissions.").addHelpText("after", notes(ROLE_HELP));
  const auth = group("auth", "Enable or disable authentication.").addHelpText("after", notes(AUTH_HELP));
  addUserCommands(user, ask);
  addRoleCommands(role, ask);
  addAuthCommands(auth, ask);
  for (const command of [user, role, auth].flatMap(({ commands }) => commands)) addCallOptions(command);
}

export function addResetPassword(program: Command, take: (settings: ResetPasswordSettings) => Promise<void>): void {
  withNewPassword(program.command("reset-password"))
    .description("Replace a lost root password. The change takes effect when the member restarts.")
    .argument("<directory>", "the data directory of any member")
    .action((directory: string, args: NewPasswordArgs) => take(resetPasswordSettings(directory, args)));
}

function withNewPassword(command: Command): Command {
  return command
    .option("--new-password-file <file>", "a file with the new password (default: prompt for it)")
    .option("--new-user-password <text>", "the new password; visible to other users of this machine")
    .option("--interactive <true|false>", "if false, read the new password from standard input", "true");
}

function addUserCommands(parent: Command, ask: Ask): void {
  const sub = (usage: string, description: string): Command => parent.command(usage).description(description);
  withNewPassword(sub("add <name[:password]>", "Create a user."))
    .option("--no-password", "create a user who can only authenticate with a client certificate")
    .action((user: string, args: NewPasswordArgs & CallArgs) => ask(userAdd(user, args), args));
  sub("delete <name>", "Delete a user.").action((user: string, args: CallArgs) =>
    ask({ kind: "userDelete", user: nameOf("user", user) }, args),
  );
  sub("get <name>", "Show a user's roles.")
    .option("--detail", "also show the permissions of each role")
    .action((user: string, args: CallArgs & { readonly detail?: true }) =>
      ask({ kind: "userGet", user: nameOf("user", user), detail: args.detail === true }, args),
    );
  sub("list", "List the users.").action((args: CallArgs) => ask({ kind: "userList" }, args));
  withNewPassword(sub("passwd <name>", "Change a user's password.")).action((user: string, args: NewPasswordArgs & CallArgs) =>
    ask(userPasswd(user, args), args),
  );
  const withRole = (kind: "grantRole" | "revokeRole") => (user: string, role: string, args: CallArgs) =>
    ask({ kind, user: nameOf("user", user), role: nameOf("role", role) }, args);
  sub("grant-role <user> <role>", "Grant a role to a user.").action(withRole("grantRole"));
  sub("revoke-role <user> <role>", "Revoke a role from a user.").action(withRole("revokeRole"));
}

function withRange(command: Command): Command {
  return command
    .argument("<key>", "the key, or the start of a range")
    .argument("[end]", "the end of the range (exclusive)")
    .option("--prefix", "all keys that start with <key>")
    .option("--from-key", "all keys greater than or equal to <key>")
    .option("--recipes", "with --prefix: include the semaphores, run-once tasks and scheduled jobs with that prefix");
}

function addRoleCommands(parent: Command, ask: Ask): void {
  const sub = (usage: string, description: string): Command => parent.command(usage).description(description);
  const named = (kind: "roleAdd" | "roleDelete" | "roleGet") => (role: string, args: CallArgs) =>
    ask({ kind, role: nameOf("role", role) }, args);
  sub("add <name>", "Create a role.").action(named("roleAdd"));
  sub("delete <name>", "Delete a role, and revoke it from all users.").action(named("roleDelete"));
  sub("get <name>", "Show a role's permissions.").action(named("roleGet"));
  sub("list", "List the roles.").action((args: CallArgs) => ask({ kind: "roleList" }, args));
  withRange(
    sub("grant-permission", "Grant a role access to a key or a range of keys.")
      .argument("<role>")
      .argument("<type>", "read, write or readwrite"),
  ).action((role: string, type: string, key: string, end: string | undefined, args: PermissionArgs & CallArgs) =>
    ask(
      { kind: "grantPermission", role: nameOf("role", role), type: accessTypeOf(type), ranges: rangesOf(key, end, args) },
      args,
    ),
  );
  withRange(
    sub("revoke-permission", "Revoke a permission. Specify the range exactly as it was granted.").argument("<role>"),
  ).action((role: string, key: string, end: string | undefined, args: PermissionArgs & CallArgs) =>
    ask({ kind: "revokePermission", role: nameOf("role", role), ranges: rangesOf(key, end, args) }, args),
  );
}

function addAuthCommands(parent: Command, ask: Ask): void {
  const sub = (kind: "enable" | "disable" | "status", description: string): Command =>
    parent
      .command(kind)
      .description(description)
      .action((args: CallArgs) => ask({ kind }, args));
  sub("enable", "Enable authentication. The user root must exist, and is granted the root role if necessary.");
  sub(
    "disable",
    "Disable authentication. Users and roles are kept. Client ports beyond loopback close, unless they require certificates or are insecure.",
  );
  sub("status", "Show whether authentication is enabled.");
}
