/** Bundles the library as users install it, and runs it in a browser. The playground is built from the sources instead. */
import { fileURLToPath } from "node:url";
import { build } from "rolldown";
import { expect, onTestFinished, test } from "vitest";
import { chromiumMissing, launchChromium } from "./browser.js";

/** This file does not exist. Its imports resolve to the assembled packages in dist/node_modules. */
const ENTRY = fileURLToPath(new URL("../../../dist/page.js", import.meta.url));
const PROGRAM = `
  import { Raft } from "@quorate/raft/core";
  import { decodeMessage, encodeMessage } from "@quorate/raft/runtime";
  export * as sim from "@quorate/raft/sim";
  export * as check from "@quorate/raft/check";

  const voters = ["a", "b", "c"];
  const members = voters.map((id) => ({ id, name: id, address: id }));
  const configuration = { voters, votersOutgoing: [], learners: [], members, leases: false, staged: null };
  const cores = new Map(voters.map((id) => [id, new Raft({
    id, now: 0, random: Math.random, entries: [], logStart: { index: 0, term: 0 },
    hardState: { currentTerm: 0, votedFor: null, commitIndex: 0 },
    snapshot: { lastIncludedIndex: 0, lastIncludedTerm: 0, configuration, configurationIndex: 0 },
  })]));
  export const applied = {};
  for (let now = 0; now < 60e6 && Object.keys(applied).length < 3; now += 1000) {
    for (const [id, raft] of cores) {
      raft.advance(now);
      raft.propose(now, [new TextEncoder().encode("hello")]);
      const { persist, messages, committed } = raft.take();
      if (persist) raft.persisted(now, persist.ticket);
      for (const { to, message } of messages) cores.get(to).receive(now, id, decodeMessage(encodeMessage(0, message)).message);
      for (const { type, data } of committed) if (type === "command") applied[id] = new TextDecoder().decode(data);
    }
  }`;

test.skipIf(chromiumMissing)(
  "the installed core imports nothing from Node.js, and replicates a command in a browser",
  async () => {
    const { output } = await build({
      input: ENTRY,
      platform: "browser",
      write: false,
      output: { format: "iife", name: "program" },
      plugins: [
        {
          name: "program",
          resolveId(id, importer) {
            // Rolldown would drop such an import if it is unused, but other bundlers fail.
            if (id.startsWith("node:")) throw new Error(`${importer} imports ${id}`);
            return id === ENTRY ? id : null;
          },
          load: (id) => (id === ENTRY ? PROGRAM : null),
        },
      ],
    });
    expect(output[0].moduleIds).toContainEqual(expect.stringContaining("dist/node_modules/@quorate/raft/"));
    const browser = await launchChromium();
    onTestFinished(() => browser.close());
    const page = await browser.newPage();
    expect(await page.evaluate(`${output[0].code}; program.applied`)).toEqual({ a: "hello", b: "hello", c: "hello" });
  },
);
