/** `quorate watch` against a real server. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { run } from "../../src/cli/program.js";
import type { WatchSettings } from "../../src/cli/watch/commands.js";
import { watch } from "../../src/cli/watch/run.js";
import { bytes, connect, type Store } from "../../src/index.js";
import { openSingle, type Single } from "../server/single.js";
import { NO_ACTIONS } from "./no-actions.js";

let server: Single;
let store: Store<Uint8Array>;
beforeAll(async () => {
  server = await openSingle();
  store = connect({ endpoints: server.server.clientAddress, codec: bytes });
});
afterAll(async () => {
  await store.close();
  await server.close();
});

/** Returns the command's output up to `last`. */
async function printed(words: readonly string[], last: string): Promise<string> {
  let out = "";
  await new Promise<void>((resolve, reject) => {
    const take = (settings: WatchSettings): Promise<number> =>
      watch(settings, async (data) => {
        out += data.toString("latin1");
        if (out.endsWith(last)) resolve();
      });
    const output = { out: () => {}, error: (text: string) => reject(new Error(text)) };
    void run(["watch", ...words, "--endpoints", server.server.clientAddress], { ...NO_ACTIONS, watch: take }, output);
  });
  return out;
}

test("changes are printed byte for byte, and as JSON", async () => {
  const first = await store.put("w/a", Buffer.from("one"));
  await store.put("other", Buffer.from("two"));
  await store.put("w/b", Uint8Array.of(0, 255));
  await store.delete("w/a");
  const since = ["--prefix", "w/", "--rev", String(first)];
  expect(await printed(since, "DELETE\nw/a\n\n")).toBe("PUT\nw/a\none\nPUT\nw/b\n\0\xff\nDELETE\nw/a\n\n");
  const lines = await printed([...since, "--json"], `"key":"w/a"}\n`);
  const put = { type: "put", version: 1, lease: null };
  expect(
    lines
      .trim()
      .split("\n")
      .map((line) => JSON.parse(line) as unknown),
  ).toEqual([
    { ...put, revision: first, key: "w/a", value: "one", createRevision: first, modRevision: first },
    { ...put, revision: first + 2, key: "w/b", value: { base64: "AP8=" }, createRevision: first + 2, modRevision: first + 2 },
    { type: "delete", revision: first + 3, key: "w/a" },
  ]);
});

test("without a revision, a watch starts at the next change", async () => {
  await store.put("next", Buffer.from("old"));
  let out = "";
  const seen = printed(["next"], "last\n").then((text) => {
    out = text;
  });
  // Nothing says when it has begun to watch.
  while (out === "") await store.put("next", Buffer.from("last"));
  await seen;
  expect(out).toMatch(/^(PUT\nnext\nlast\n)+$/);
});
