/** `quorate get`, `put`, `del`, `txn`, `compact` and `alarm`: against a real server. */
import { Readable } from "node:stream";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { kvCommand } from "../../src/cli/kv/run.js";
import type { KvSettings } from "../../src/cli/kv/settings.js";
import { parseComparison, splitWords } from "../../src/cli/kv/txn-text.js";
import { run } from "../../src/cli/program.js";
import { GrpcServer } from "../../src/transport/grpc/server.js";
import { GrpcCode, GrpcError } from "../../src/transport/grpc/status.js";
import { ClientPort } from "../../src/transport/port/client-port.js";
import { openSingle, type Single } from "../server/single.js";
import { NO_ACTIONS } from "./no-actions.js";

const BINARY = Buffer.from([0, 255, 10, 13, 128]);

let server: Single;
beforeAll(async () => {
  server = await openSingle();
}, 60_000);
afterAll(() => server.close());

interface Said {
  readonly code: number;
  readonly out: string;
  readonly bytes: Buffer;
  readonly errors: string;
}

const never = () => Promise.reject(new Error("another command was run"));

async function quorate(words: readonly string[], input: string | Uint8Array = "", first = "127.0.0.1:1"): Promise<Said> {
  const out: Buffer[] = [];
  let errors = "";
  const host = {
    write: async (data: string | Uint8Array) => void out.push(Buffer.from(data)),
    standardInput: Readable.from([Buffer.from(input)]),
    isTerminal: false,
    prompt: never,
  };
  const kv = (settings: KvSettings) => kvCommand(settings, host);
  const code = await run(
    [...words, "--endpoints", `${first},127.0.0.1:${server.port}`],
    { ...NO_ACTIONS, kv },
    {
      out: () => {},
      error: (text) => {
        errors += text;
      },
    },
  );
  const bytes = Buffer.concat(out);
  return { code, bytes, out: bytes.toString(), errors };
}

const good = (out: string) => ({ code: 0, errors: "", out });

it("writes, reads and deletes, as text and as JSON", async () => {
  expect(await quorate(["put", "k/a", "1"])).toMatchObject(good("OK\n"));
  expect(await quorate(["put", "k/a", "2", "--prev-kv"])).toMatchObject(good("OK\nk/a\n1\n"));
  expect(await quorate(["put", "k/b", "-"], BINARY)).toMatchObject(good("OK\n"));
  const binary = await quorate(["get", "k/b", "--print-value-only"]);
  expect(binary.bytes).toEqual(Buffer.concat([BINARY, Buffer.from("\n")]));

  expect(await quorate(["get", "--prefix", "k/", "--keys-only"])).toMatchObject(good("k/a\nk/b\n"));
  expect(await quorate(["get", "k/a", "k/b"])).toMatchObject(good("k/a\n2\n"));
  expect(await quorate(["get", "", "--prefix", "--count-only"])).toMatchObject(good("2\n"));
  expect(await quorate(["get", "k/b", "--from-key", "--keys-only", "--consistency", "s"])).toMatchObject(good("k/b\n"));
  const json = await quorate(["get", "k/", "--prefix", "--json", "--sort-by", "modify", "--order", "descend"]);
  expect(JSON.parse(json.out)).toEqual({
    revision: 4,
    count: 2,
    more: false,
    kvs: [
      { key: "k/b", value: { base64: "AP8KDYA=" }, createRevision: 4, modRevision: 4, version: 1, lease: null },
      { key: "k/a", value: "2", createRevision: 2, modRevision: 3, version: 2, lease: null },
    ],
  });
  expect(await quorate(["get", "k/a", "--rev", "2"])).toMatchObject(good("k/a\n1\n"));
  expect(await quorate(["compact", "3"])).toMatchObject(good("compacted revision 3\n"));
  expect(await quorate(["get", "k/a", "--rev", "2"])).toMatchObject({
    code: 1,
    errors: expect.stringContaining("has been compacted"),
  });
  expect(await quorate(["del", "k/", "--prefix", "--json"])).toMatchObject(good('{"revision":5,"deleted":2,"previous":[]}\n'));
  expect(await quorate(["alarm", "list", "--json"])).toMatchObject(good('{"alarms":[]}\n'));
});

it("runs a transaction in etcdctl's syntax", async () => {
  const text = 'value("t") = ""\n\nput t "two words"\n\nget t\nget t --print-value-only\n';
  expect(await quorate(["put", "t", ""])).toMatchObject(good("OK\n"));
  expect(await quorate(["txn"], text)).toMatchObject(good("SUCCESS\n\nOK\n"));
  expect(await quorate(["txn"], text)).toMatchObject(good("FAILURE\n\nt\ntwo words\n\ntwo words\n"));
  const json = await quorate(["txn", "--json"], text);
  expect(JSON.parse(json.out)).toMatchObject({
    succeeded: false,
    responses: [{ count: 1, kvs: [{ value: "two words" }] }, { count: 1 }],
  });
  const wrong = await quorate(["txn"], "\nputt t 1\n");
  expect(wrong).toMatchObject({
    code: 2,
    errors: expect.stringMatching(/^quorate: line 2 of the transaction: "putt t 1" is not a valid operation/),
  });
});

it("a read whose response is lost is retried at the next endpoint, but a write is not, because it may have been executed", async () => {
  let calls = 0;
  const handle = (): never => {
    calls += 1;
    throw new GrpcError(GrpcCode.UNAVAILABLE, "the connection was lost");
  };
  const routes = new Map(["Put", "Range"].map((name) => [`/etcdserverpb.KV/${name}`, { kind: "unary" as const, handle }]));
  const port = new ClientPort({ grpc: new GrpcServer({ routes }), http: (_, response) => response.end() });
  const first = `127.0.0.1:${await port.listen("127.0.0.1", 0)}`;
  try {
    expect(await quorate(["put", "once", "1"], "", first)).toMatchObject({
      code: 1,
      errors: expect.stringMatching(
        /may or may not have been executed, so read before you retry; check the node with quorate status/,
      ),
    });
    expect(await quorate(["get", "once", "--count-only"], "", first)).toMatchObject(good("0\n"));
    expect(calls).toBe(2);
  } finally {
    await port.stop(0);
  }
});

describe("tokenizing a transaction", () => {
  it.each([
    ["put a b", ["put", "a", "b"]],
    [`put "a b" 'c "d"' e"f g"`, ["put", "a b", 'c "d"', "ef g"]],
    [String.raw`put "say \"hi\"\n" ""`, ["put", 'say "hi"\n', ""]],
  ])("%s", (line, words) => expect(splitWords(line)).toEqual(words));

  it("an unterminated quote is rejected", () => expect(() => splitWords('put "a b')).toThrow("has an unclosed quotation mark"));

  it.each([
    ['mod("k") > "7"', { target: 2, result: 1, number: 7 }],
    ["version(k) = 0", { target: 0, result: 0, number: 0 }],
    ['c("k") != "1"', { target: 1, result: 3, number: 1 }],
  ])("%s", (line, compare) => expect(parseComparison(line)).toMatchObject({ ...compare, key: Buffer.from("k") }));
});
