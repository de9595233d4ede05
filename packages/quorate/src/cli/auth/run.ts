/** Runs `quorate user`, `role` and `auth` with etcd's Auth service, so they work with etcd too. */
import { RefusedCall } from "../../client/index.js";
import { Auth } from "../../protocol/gen/auth_pb.js";
import { ProtobufError } from "../../protocol/index.js";
import type { MemberClient } from "../calls/member-client.js";
import { CommandFailure } from "../failure.js";
import { withFailover } from "../kv/failover.js";
import { type PasswordHost, readNewPassword } from "./new-password.js";
import type { AuthCommand, AuthSettings } from "./settings.js";
import { PERMISSION_TYPES, type Report, rangeJson, rangeText, render, roleReport } from "./view.js";

const { method } = Auth;
const READS: ReadonlySet<AuthCommand["kind"]> = new Set(["status", "userList", "userGet", "roleList", "roleGet"]);

/** Resolves with the text to print. */
export async function authCommand(
  { command, json, timeoutMs, ...connection }: AuthSettings,
  host: PasswordHost,
): Promise<string> {
  const send = withFailover(connection, timeoutMs);
  const hasPassword = "password" in command && command.password !== null;
  const password = hasPassword ? await readNewPassword(command.user, command.password, host) : "";
  const report = await send(READS.has(command.kind) ? "read" : "write", (member) =>
    perform(member, command, password).catch((error: unknown) => {
      throw explained(error, command);
    }),
  );
  return render(report, json);
}

async function perform(member: MemberClient, command: AuthCommand, password: string): Promise<Report> {
  const done = (line: string, json: object): Report => ({ lines: [line], json });
  switch (command.kind) {
    case "enable":
      await enable(member);
      return done("Authentication Enabled", { enabled: true });
    case "disable":
      await member.rpc(method.authDisable, {});
      return done("Authentication Disabled", { enabled: false });
    case "status": {
      const { enabled, authRevision } = await member.rpc(method.authStatus, {});
      const lines = [`Authentication Status: ${enabled}`, `AuthRevision: ${authRevision}`];
      return { lines, json: { enabled, authRevision: Number(authRevision) } };
    }
    case "userAdd":
      await member.rpc(method.userAdd, { name: command.user, password, options: { noPassword: command.password === null } });
      return done(`User ${command.user} created`, { user: command.user });
    case "userPasswd":
      await member.rpc(method.userChangePassword, { name: command.user, password });
      return done("Password updated", { user: command.user });
    case "userDelete":
      await member.rpc(method.userDelete, { name: command.user });
      return done(`User ${command.user} deleted`, { user: command.user });
    case "userGet":
      return await userReport(member, command.user, command.detail);
    case "userList": {
      const { users } = await member.rpc(method.userList, {});
      return { lines: users, json: { users } };
    }
    case "grantRole":
      await member.rpc(method.userGrantRole, { user: command.user, role: command.role });
      return done(`Role ${command.role} is granted to user ${command.user}`, { user: command.user, role: command.role });
    case "revokeRole":
      await member.rpc(method.userRevokeRole, { name: command.user, role: command.role });
      return done(`Role ${command.role} is revoked from user ${command.user}`, { user: command.user, role: command.role });
    case "roleAdd":
      await member.rpc(method.roleAdd, { name: command.role });
      return done(`Role ${command.role} created`, { role: command.role });
    case "roleDelete":
      await member.rpc(method.roleDelete, { role: command.role });
      return done(`Role ${command.role} deleted`, { role: command.role });
    case "roleGet":
      return roleReport(command.role, (await member.rpc(method.roleGet, { role: command.role })).perm);
    case "roleList": {
      const { roles } = await member.rpc(method.roleList, {});
      return { lines: roles, json: { roles } };
    }
    case "grantPermission": {
      const { role, type, ranges } = command;
      for (const range of ranges)
        await member.rpc(method.roleGrantPermission, { name: role, perm: { ...range, permType: PERMISSION_TYPES[type] } });
      return done(`Role ${role} updated`, { role, granted: ranges.map((range) => ({ type, ...rangeJson(range) })) });
    }
    case "revokePermission": {
      const { role, ranges } = command;
      // Check first, so that several ranges are not revoked in part.
      const granted = new Set((await member.rpc(method.roleGet, { role })).perm.map((each) => JSON.stringify(rangeJson(each))));
      const missing = ranges.find((range) => !granted.has(JSON.stringify(rangeJson(range))));
      if (missing !== undefined)
        throw new CommandFailure(
          `the role ${role} has no permission for exactly ${rangeText(missing)}: see quorate role get ${role}`,
        );
      for (const range of ranges) await member.rpc(method.roleRevokePermission, { role, ...range });
      const lines = ranges.map((range) => `Permission of ${rangeText(range)} is revoked from role ${role}`);
      return { lines, json: { role, revoked: ranges.map(rangeJson) } };
    }
  }
}

async function enable(member: MemberClient): Promise<void> {
  try {
    await member.rpc(method.authEnable, {});
  } catch (error) {
    if (reasonOf(error) !== "root user does not have root role") throw error;
    await member.rpc(method.roleAdd, { name: "root" }).catch((refusal: unknown) => {
      if (reasonOf(refusal) !== "role name already exists") throw refusal;
    });
    await member.rpc(method.userGrantRole, { user: "root", role: "root" });
    await member.rpc(method.authEnable, {});
  }
}

async function userReport(member: MemberClient, user: string, detail: boolean): Promise<Report> {
  const { roles } = await member.rpc(method.userGet, { name: user });
  const lines = [`User: ${user}`, ["Roles:", ...roles].join(" ")];
  if (!detail) return { lines, json: { user, roles } };
  const reports: Report[] = [];
  // The root role can be granted without having been created.
  for (const role of roles)
    reports.push(roleReport(role, role === "root" ? [] : (await member.rpc(method.roleGet, { role })).perm));
  return {
    lines: [...lines, ...reports.flatMap((report) => ["", ...report.lines])],
    json: { user, roles, details: reports.map(({ json }) => json) },
  };
}

function reasonOf(error: unknown): string | null {
  return error instanceof RefusedCall ? error.message.replace(/^etcdserver: /, "") : null;
}

/** Rephrases the refusals of the Auth service with the names that were typed, and a remedy. */
function explained(error: unknown, command: AuthCommand): unknown {
  if (error instanceof ProtobufError) return new CommandFailure(`the response is malformed: ${error.message}`);
  const user = "user" in command ? command.user : "";
  const role = "role" in command ? command.role : "";
  const invalid =
    command.kind === "grantPermission"
      ? "the range is empty: its end must be greater than its start"
      : "the user root and its root role are required while authentication is enabled: disable it first";
  const message = new Map([
    ["permission denied", "permission denied: log in as a user who has the root role"],
    ["root user does not exist", "the user root does not exist: create it first with quorate user add root"],
    ["user name already exists", `the user ${user} already exists: use quorate user passwd to change its password`],
    ["user name not found", `the user ${user} does not exist: see quorate user list`],
    ["role name already exists", `the role ${role} already exists: see quorate role get ${role}`],
    ["role name not found", `the role ${role} does not exist: see quorate role list`],
    ["role is not granted to the user", `the user ${user} does not have the role ${role}: see quorate user get ${user}`],
    ["invalid auth management", invalid],
  ]).get(reasonOf(error) ?? "");
  return message === undefined ? error : new CommandFailure(message);
}
