/**
 * Recovery from a lost root password. Whoever can write to a data directory leaves a file with a new hash there, and the member
 * commits it at its next start. The change goes through the log, so the rest of the cluster keeps running.
 */
import { readFile, rm } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import type { RaftNode } from "@quorate/raft";
import { isBcryptHash, Lane } from "../api/index.js";
import { authCommand, commandOnBehalfOf, decodeResult, type KvMachine, ROOT, SYSTEM } from "../store/index.js";

const RETRY_MS = 500;

export function passwordResetFile(directory: string): string {
  return join(directory, "reset-root-password");
}

/** Never rejects. Reports the outcome to `warn`, because an operator must notice a reset that somebody else asked for. */
export async function resetRootPasswordIfAsked(
  node: RaftNode<KvMachine>,
  directory: string,
  warn: (message: string) => void,
  signal: AbortSignal,
): Promise<void> {
  const file = passwordResetFile(directory);
  try {
    const hash = await readFile(file);
    const problem = isBcryptHash(hash) ? await commitHash(node, hash, signal) : "it does not contain a bcrypt hash";
    await rm(file);
    warn(problem === null ? `the root password was reset, as ${file} requested` : `${file} was ignored and deleted: ${problem}`);
  } catch (error) {
    if (signal.aborted || (error as NodeJS.ErrnoException).code === "ENOENT") return;
    warn(`cannot read or delete ${file}, which requests a reset of the root password at every start: ${String(error)}`);
  }
}

/** Retries until there is a leader. Resolves with the reason if the password cannot be changed. */
async function commitHash(node: RaftNode<KvMachine>, hash: Uint8Array, signal: AbortSignal): Promise<string | null> {
  const command = commandOnBehalfOf(SYSTEM, authCommand({ kind: "userChangePassword", name: ROOT, hash }));
  for (;;) {
    try {
      const root = await node.read(({ auth }) => auth.users.get(ROOT), { signal });
      if (root === undefined) return "the cluster has no root user, so authentication is not enabled";
      if (root.noPassword) return "root has no password: log in with a client certificate whose common name is root";
      const result = decodeResult((await node.propose(command, { caller: Lane.auth, signal })).result);
      return result.ok ? null : result.fault.message;
    } catch {
      await setTimeout(RETRY_MS, undefined, { signal });
    }
  }
}
