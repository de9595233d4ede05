/** When the next start swaps in a prepared recovery, and when it discards it. */
import { mkdtempSync, rmSync, utimesSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { freePorts } from "@quorate/test-support";
import { expect, test } from "vitest";
import { openRaftNode, type StateMachine } from "../../src/index.js";
import { finishRecovery, prepareRecovery } from "../../src/platform/disk/in-place.js";

const stateMachine = (): StateMachine => ({
  apply: (entries) => entries.map(() => new Uint8Array(0)),
  snapshot: () => [],
  restore: () => undefined,
});

const noObjection = (done: (error: null, reason: null) => void): void => done(null, null);

test.for([
  { minutes: 14, hasLogChanged: false, result: "recovered" },
  { minutes: 16, hasLogChanged: false, result: { discarded: "it is more than 15 minutes old" } },
  { minutes: -16, hasLogChanged: false, result: { discarded: "it is more than 15 minutes old" } },
  { minutes: 0, hasLogChanged: true, result: { discarded: "the log has changed, so the cluster has had a leader since then" } },
])(
  "a prepared recovery is applied only if it is recent and the log is unchanged: %j",
  async ({ minutes, hasLogChanged, result }, { onTestFinished }) => {
    const directory = mkdtempSync(join(tmpdir(), "quorate-in-place-"));
    const member = { name: "a", address: `127.0.0.1:${(await freePorts(1))[0]}` };
    const node = await openRaftNode({ id: "a", cluster: [member], directory, stateMachine, segmentBytes: 65_536 });
    onTestFinished(async () => {
      await node.close();
      rmSync(directory, { recursive: true, force: true });
    });
    await node.propose(Uint8Array.of(1));
    await prepareRecovery(directory, { ...member, token: "new", dropAfter: null });
    if (hasLogChanged) await node.propose(Uint8Array.of(2));
    await expect(finishRecovery(directory, "previous", noObjection)).rejects.toMatchObject({ reason: "directoryLocked" });
    await node.close();
    const preparedAt = new Date(Date.now() - minutes * 60_000);
    utimesSync(join(directory, "new-cluster/old-end"), preparedAt, preparedAt);
    expect(await finishRecovery(directory, "previous", noObjection)).toEqual(result);
  },
);
