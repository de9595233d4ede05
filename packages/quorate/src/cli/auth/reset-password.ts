/** `quorate reset-password`: asks a member to set a new root password at its next start. */
import { randomBytes } from "node:crypto";
import { existsSync, lchownSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { errorMessage } from "@quorate/raft/internal/helpers";
import { hash } from "bcryptjs";
import { DEFAULT_AUTH_SETTINGS } from "../../api/auth/settings.js";
import { passwordResetFile } from "../../server/password-reset.js";
import { CommandFailure, usage } from "../failure.js";
import { holdsCustomMachine, notTheStore } from "../offline/machine-kind.js";
import { shownPath } from "../parsing/values.js";
import { type PasswordHost, readNewPassword } from "./new-password.js";
import type { ResetPasswordSettings } from "./settings.js";

export async function resetPassword({ directory, password }: ResetPasswordSettings, host: PasswordHost): Promise<string> {
  if (!existsSync(join(directory, "identity")))
    throw usage(`${shownPath(directory)} is not a data directory: specify the directory of one of the cluster's members`);
  if (await holdsCustomMachine(directory)) throw notTheStore(directory, "it has no root password");
  const hashed = await hash(await readNewPassword("root", password, host), DEFAULT_AUTH_SETTINGS.bcryptCost);
  const file = passwordResetFile(directory);
  // With a shared name, this run could rename the unfinished file of a concurrent one.
  const draft = `${file}.${randomBytes(4).toString("hex")}.tmp`;
  try {
    // Exclusive, so that a symbolic link in the directory cannot redirect the write.
    writeFileSync(draft, hashed, { mode: 0o600, flag: "wx" });
    // Under sudo, the member's own account must still be able to read the file.
    const { uid, gid } = statSync(directory);
    if (process.geteuid?.() === 0) lchownSync(draft, uid, gid);
    renameSync(draft, file);
  } catch (error) {
    if (existsSync(draft)) rmSync(draft);
    const reason = errorMessage(error);
    throw new CommandFailure(`cannot write ${file} (${reason}): run this command as the owner of the directory`);
  }
  return `Restart the member that uses ${directory}. It will then set the new root password for the whole cluster.\n`;
}
