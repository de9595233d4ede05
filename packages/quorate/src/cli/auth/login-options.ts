/** The options with which a command logs in, and their environment variables. No message here may include a password. */
import { stat } from "node:fs/promises";
import type { Command } from "commander";
import type { ConnectAuthOptions, Secret } from "../../client/index.js";
import { usage } from "../failure.js";
import { shown, shownPath } from "../parsing/values.js";
import type { Environment } from "../sources/environment.js";

/** Prompts without echo. Resolves with "" if the user enters nothing. */
export type AskPassword = (question: string) => Promise<string>;

interface LoginArgs {
  readonly user?: string;
  readonly passwordFile?: string;
}

/** The commands that can log in, each with a test of whether its arguments name a server. */
const needsServer = new WeakMap<Command, () => boolean>();

/** The command's action receives the credentials as the option `auth`, ready for `connect` and `MemberClient`. */
export function addLoginOptions(command: Command, isNeeded = (): boolean => true): Command {
  needsServer.set(command, isNeeded);
  return command
    .option("--user <name[:password]>", "log in as this user; or set QUORATE_USER")
    .option("--password-file <file>", "a file with the password of --user; or set QUORATE_PASSWORD (default: prompt for it)");
}

export function attachLogin(program: Command, environment: Environment, ask: AskPassword | undefined): void {
  program.hook("preAction", async (_program, command) => {
    if (needsServer.get(command)?.() !== true) return;
    const auth = await credentialsOf(command.opts<LoginArgs>(), environment, ask);
    if (auth !== undefined) command.setOptionValue("auth", auth);
  });
}

async function credentialsOf(
  args: LoginArgs,
  environment: Environment,
  ask: AskPassword | undefined,
): Promise<ConnectAuthOptions | undefined> {
  const origin = args.user === undefined ? "QUORATE_USER" : "--user";
  const given = args.user ?? variable(environment, "QUORATE_USER");
  if (given === undefined) {
    if (args.passwordFile !== undefined) throw usage("--password-file needs a user: add --user, or set QUORATE_USER");
    return undefined;
  }
  const { name: user, password } = splitUser(given);
  if (user === "") throw usage(`${origin} has no user name: write NAME or NAME:PASSWORD`);
  if (password === "") throw usage(`${origin} has an empty password: write NAME:PASSWORD, or remove the colon`);
  if (args.passwordFile !== undefined) {
    if (password !== undefined && origin === "--user")
      throw usage("--user includes a password, and --password-file is given too: remove one of them");
    return { user, password: await passwordSource("--password-file", args.passwordFile) };
  }
  const secret = password ?? (await passwordFromEnvironment(environment));
  return { user, password: secret ?? (await prompted(user, origin, ask)) };
}

/** Splits NAME[:PASSWORD] at the first colon, as etcdctl does. */
export function splitUser(text: string): { readonly name: string; readonly password?: string } {
  const colon = text.indexOf(":");
  return colon < 0 ? { name: text } : { name: text.slice(0, colon), password: text.slice(colon + 1) };
}

/** An empty variable counts as unset. A Windows .env file leaves a carriage return, but spaces may belong to a password. */
function variable(environment: Environment, name: string): string | undefined {
  return environment[name]?.replace(/[\r\n]+$/, "") || undefined;
}

async function passwordFromEnvironment(environment: Environment): Promise<Secret | undefined> {
  const password = variable(environment, "QUORATE_PASSWORD");
  const file = variable(environment, "QUORATE_PASSWORD_FILE");
  if (file === undefined) return password;
  if (password !== undefined) throw usage("QUORATE_PASSWORD and QUORATE_PASSWORD_FILE are both set: remove one of them");
  return await passwordSource("QUORATE_PASSWORD_FILE", file);
}

async function prompted(user: string, origin: string, ask: AskPassword | undefined): Promise<string> {
  if (ask === undefined)
    throw usage(
      `the password of ${shown(user)} is missing, and there is no terminal to ask for it: use --password-file, set QUORATE_PASSWORD, or remove ${origin}`,
    );
  const password = await ask(`Password of ${user}: `);
  if (password === "") throw usage("no password was entered");
  return password;
}

/** A regular file is read again for each login, so that a long-running command survives a rotation. A pipe can be read once. */
async function passwordSource(origin: string, path: string): Promise<Secret> {
  const password = await readPasswordFile(origin, path);
  return (await stat(path)).isFile() ? () => readPasswordFile(origin, path) : password;
}

/** Accepts a byte order mark and any line ending. All other characters, including spaces, are part of the password. */
export async function readPasswordFile(origin: string, path: string): Promise<string> {
  const { readTextFile } = await import("../sources/text-file.js");
  return passwordIn(await readTextFile(origin, path), `${origin} is ${shownPath(path)}, which`);
}

/** `subject` begins the error message. */
export function passwordIn(text: string, subject: string): string {
  const password = text.replace(/[\r\n]+$/, "");
  const refuse = (problem: string): Error => usage(`${subject} ${problem}`);
  if (password === "") throw refuse("is empty: write the password into it");
  if (password.includes("\0")) throw refuse("is not a text file: save it as UTF-8");
  if (password.includes("\n")) throw refuse("has several lines: it must contain only the password");
  return password;
}

/** The environment for a child process, which must not inherit this command's password. */
export function withoutPassword(environment: Environment): Environment {
  const { QUORATE_PASSWORD: _password, QUORATE_USER: user, ...rest } = environment;
  return user === undefined ? rest : { ...rest, QUORATE_USER: splitUser(user).name };
}
