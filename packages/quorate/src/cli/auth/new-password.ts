/** Obtains the password that `quorate user add` or `user passwd` sets. */
import { usage } from "../failure.js";
import { readInput } from "../sources/standard-input.js";
import { decodeText } from "../sources/text-file.js";
import { type AskPassword, passwordIn, readPasswordFile } from "./login-options.js";
import type { NewPassword } from "./settings.js";

export interface PasswordHost {
  /** Undefined if there is no terminal. */
  readonly askPassword: AskPassword | undefined;
  readonly standardInput: AsyncIterable<Uint8Array | string>;
}

/** bcrypt ignores everything beyond this length. */
const MAX_PASSWORD_BYTES = 72;
const MAX_INPUT_BYTES = 4096;

export async function readNewPassword(user: string, source: NewPassword, host: PasswordHost): Promise<string> {
  const password = await read(user, source, host);
  if (password === "") throw usage("the new password is empty: enter a password");
  if (Buffer.byteLength(password) > MAX_PASSWORD_BYTES)
    throw usage(`the new password is too long: use at most ${MAX_PASSWORD_BYTES} bytes`);
  return password;
}

async function read(user: string, source: NewPassword, { askPassword, standardInput }: PasswordHost): Promise<string> {
  if (source.from === "argument") return source.text;
  if (source.from === "file") return await readPasswordFile("--new-password-file", source.path);
  if (source.from === "standardInput") {
    const tooLong = (): Error => usage("standard input is too long: it must contain only the password");
    const text = decodeText(await readInput(standardInput, MAX_INPUT_BYTES, tooLong), (problem) =>
      usage(`standard input ${problem}`),
    );
    return passwordIn(text, "standard input");
  }
  if (askPassword === undefined)
    throw usage(
      "there is no terminal to ask for the new password: use --new-password-file, or pass it on standard input with --interactive=false",
    );
  const password = await askPassword(`New password of ${user}: `);
  if (password !== "" && password !== (await askPassword("Repeat the new password: ")))
    throw usage("the passwords differ, so nothing was changed: try again");
  return password;
}
