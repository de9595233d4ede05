/** HPACK decoding: the examples of RFC 7541, appendix C, and round trips of every encoding that a client may use. */
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { HeaderDecoder } from "../../src/transport/http2/hpack/decoder.js";
import { HeaderEncoder, PreparedHeaders } from "../../src/transport/http2/hpack/encoder.js";
import type { HeaderField } from "../../src/transport/http2/hpack/field.js";
import { type Header, HeaderWriter, type Keep } from "./header-writer.js";

function read(decoder: HeaderDecoder, block: Buffer, maxBytes = 1_000_000): Header[] {
  const fields: HeaderField[] = [];
  decoder.decode(block, 0, block.length, fields, maxBytes);
  return fields.map(({ name, value }) => [name, value]);
}

const bytes = (hex: string): Buffer => Buffer.from(hex.replaceAll(" ", ""), "hex");

const GET: Header = [":method", "GET"];
const HTTP: Header = [":scheme", "http"];
const ROOT: Header = [":path", "/"];
const EXAMPLE: Header = [":authority", "www.example.com"];
const REQUESTS: readonly (readonly Header[])[] = [
  [GET, HTTP, ROOT, EXAMPLE],
  [GET, HTTP, ROOT, EXAMPLE, ["cache-control", "no-cache"]],
  [GET, [":scheme", "https"], [":path", "/index.html"], EXAMPLE, ["custom-key", "custom-value"]],
];
const LOCATION: Header = ["location", "https://www.example.com"];
const COOKIE = "foo=ASDJKHQKBZXOQWEOPIUAXQWEOIU; max-age=3600; version=1";
const RESPONSES: readonly (readonly Header[])[] = [
  [[":status", "302"], ["cache-control", "private"], ["date", "Mon, 21 Oct 2013 20:13:21 GMT"], LOCATION],
  [[":status", "307"], ["cache-control", "private"], ["date", "Mon, 21 Oct 2013 20:13:21 GMT"], LOCATION],
  [
    [":status", "200"],
    ["cache-control", "private"],
    ["date", "Mon, 21 Oct 2013 20:13:22 GMT"],
    LOCATION,
    ["content-encoding", "gzip"],
    ["set-cookie", COOKIE],
  ],
];
/** The examples of responses have a table of 256 bytes, so that fields are evicted. */
const TABLE_OF_256 = "3fe101";

describe("the examples of RFC 7541", () => {
  test.each([
    ["C.2.1", "400a 6375 7374 6f6d 2d6b 6579 0d63 7573 746f 6d2d 6865 6164 6572", ["custom-key", "custom-header"]],
    ["C.2.2", "040c 2f73 616d 706c 652f 7061 7468", [":path", "/sample/path"]],
    ["C.2.3", "1008 7061 7373 776f 7264 0673 6563 7265 74", ["password", "secret"]],
    ["C.2.4", "82", GET],
  ])("%s", (_section, hex, header) => {
    expect(read(new HeaderDecoder(), bytes(hex))).toEqual([header]);
  });

  test.each([
    [
      "C.3",
      REQUESTS,
      [
        "8286 8441 0f77 7777 2e65 7861 6d70 6c65 2e63 6f6d",
        "8286 84be 5808 6e6f 2d63 6163 6865",
        "8287 85bf 400a 6375 7374 6f6d 2d6b 6579 0c63 7573 746f 6d2d 7661 6c75 65",
      ],
    ],
    [
      "C.4",
      REQUESTS,
      [
        "8286 8441 8cf1 e3c2 e5f2 3a6b a0ab 90f4 ff",
        "8286 84be 5886 a8eb 1064 9cbf",
        "8287 85bf 4088 25a8 49e9 5ba9 7d7f 8925 a849 e95b b8e8 b4bf",
      ],
    ],
    [
      "C.5",
      RESPONSES,
      [
        `${TABLE_OF_256} 4803 3330 3258 0770 7269 7661 7465 611d 4d6f 6e2c 2032 3120 4f63 7420 3230 3133 2032 303a 3133 3a32 3120 474d 546e 1768 7474 7073 3a2f 2f77 7777 2e65 7861 6d70 6c65 2e63 6f6d`,
        "4803 3330 37c1 c0bf",
        "88c1 611d 4d6f 6e2c 2032 3120 4f63 7420 3230 3133 2032 303a 3133 3a32 3220 474d 54c0 5a04 677a 6970 7738 666f 6f3d 4153 444a 4b48 514b 425a 584f 5157 454f 5049 5541 5851 5745 4f49 553b 206d 6178 2d61 6765 3d33 3630 303b 2076 6572 7369 6f6e 3d31",
      ],
    ],
    [
      "C.6",
      RESPONSES,
      [
        `${TABLE_OF_256} 4882 6402 5885 aec3 771a 4b61 96d0 7abe 9410 54d4 44a8 2005 9504 0b81 66e0 82a6 2d1b ff6e 919d 29ad 1718 63c7 8f0b 97c8 e9ae 82ae 43d3`,
        "4883 640e ffc1 c0bf",
        "88c1 6196 d07a be94 1054 d444 a820 0595 040b 8166 e084 a62d 1bff c05a 839b d9ab 77ad 94e7 821d d7f2 e6c7 b335 dfdf cd5b 3960 d5af 2708 7f36 72c1 ab27 0fb5 291f 9587 3160 65c0 03ed 4ee5 b106 3d50 07",
      ],
    ],
  ] as const)("%s: three blocks share a dynamic table", (_section, lists, blocks) => {
    const decoder = new HeaderDecoder();
    expect(blocks.map((block) => read(decoder, bytes(block)))).toEqual(lists);
  });
});

const name = fc.oneof(
  fc.constantFrom(":method", ":path", "te", "content-type", "grpc-timeout"),
  fc.string({ unit: fc.constantFrom(..."abcxyz-09_.".split("")), minLength: 1, maxLength: 40 }),
);
const value = fc.string({ unit: fc.integer({ min: 0, max: 255 }).map((code) => String.fromCharCode(code)), maxLength: 300 });
const field = fc.record({
  header: fc.tuple(name, value),
  keep: fc.constantFrom<Keep>("keep", "leave", "never"),
  isCoded: fc.boolean(),
});
const block = fc.record({
  size: fc.option(fc.integer({ min: 0, max: 4096 })),
  fields: fc.array(field, { maxLength: 12 }),
});

test("any sequence of header blocks from a client is decoded correctly", async () => {
  await fc.assert(
    fc.property(fc.array(block, { minLength: 1, maxLength: 20 }), (blocks) => {
      const writer = new HeaderWriter();
      const decoder = new HeaderDecoder();
      for (const { size, fields } of blocks) {
        const parts = size === null ? [] : [writer.resize(size)];
        for (const { header, keep, isCoded } of fields) parts.push(writer.field(header, keep, isCoded));
        expect(read(decoder, Buffer.concat(parts))).toEqual(fields.map(({ header }) => header));
      }
    }),
    { seed: 1, numRuns: 200 },
  );
});

test("a literal that refers to the dynamic table uses the table's current entry", () => {
  const decoder = new HeaderDecoder();
  // Its name is that of the latest field in the table.
  const literal = bytes("0f2f 0176");
  const keep = (letter: string): Buffer => bytes(`4001 ${Buffer.from(letter).toString("hex")} 0176`);
  expect(read(decoder, Buffer.concat([keep("a"), literal, keep("b"), literal]))).toEqual(
    ["a", "a", "b", "b"].map((name) => [name, "v"]),
  );
});

test("an oversized header list is dropped, but still updates the dynamic table", () => {
  const writer = new HeaderWriter();
  const decoder = new HeaderDecoder();
  const long: Header = ["x-long", "v".repeat(2000)];
  const first = writer.block([long, GET, ["x-after", "1"]]);
  expect(read(decoder, first, 1000)).toEqual([]);
  expect(read(decoder, writer.block([["x-after", "1"]]))).toEqual([["x-after", "1"]]);
});

test.each([
  ["an index that no table has", "be"],
  ["index 0", "80"],
  ["a string that is longer than the block", "400a 6375"],
  ["a field without a value", "4001 61"],
  ["an unterminated integer", "ffff ffff ffff ffff ff"],
  ["a table larger than allowed", "3fe2 1f"],
  ["a table size update after the first field", "8220"],
  ["padding that is not all ones", "4081 0082 0000"],
  ["a whole byte of padding", "0001 6182 ffff"],
])("an invalid block is rejected: %s", (_what, hex) => {
  expect(() => read(new HeaderDecoder(), bytes(hex))).toThrow();
});

describe("the server's header encoder", () => {
  const common = new PreparedHeaders([
    { name: ":status", value: "200" },
    { name: "content-type", value: "application/grpc", isCommon: true },
  ]);
  const trailers = new PreparedHeaders([{ name: "grpc-status", value: "0", isCommon: true }]);
  const write = (encoder: HeaderEncoder, headers: PreparedHeaders): Buffer => {
    const into = Buffer.alloc(headers.maxBytes);
    return into.subarray(0, encoder.write(headers, into, 0));
  };

  test("encodes a repeated field in one byte", () => {
    const encoder = new HeaderEncoder();
    const decoder = new HeaderDecoder();
    for (let round = 0; round < 3; round++) {
      const blocks = [write(encoder, common), write(encoder, trailers)];
      if (round > 0) expect(blocks.map(({ length }) => length)).toEqual([2, 1]);
      expect(blocks.map((each) => read(decoder, each))).toEqual([
        [
          [":status", "200"],
          ["content-type", "application/grpc"],
        ],
        [["grpc-status", "0"]],
      ]);
    }
  });

  test("uses one table entry for headers that are prepared repeatedly", () => {
    const encoder = new HeaderEncoder();
    const decoder = new HeaderDecoder();
    for (let round = 0; round < 200; round++) {
      const message = { name: "grpc-message", value: `refused ${round}` };
      const refusal = new PreparedHeaders([{ name: "content-type", value: "application/grpc", isCommon: true }, message]);
      const block = write(encoder, refusal);
      if (round > 0) expect(block[0]).toBe(0x80 | 62);
      expect(read(decoder, block)).toEqual([
        ["content-type", "application/grpc"],
        ["grpc-message", `refused ${round}`],
      ]);
    }
  });

  test("can refer to every entry of a full table, including those with a two-byte index", () => {
    const encoder = new HeaderEncoder();
    const decoder = new HeaderDecoder();
    const all = Array.from(
      { length: 120 },
      (_, index) => new PreparedHeaders([{ name: `n${index}`, value: "v", isCommon: true }]),
    );
    for (let round = 0; round < 2; round++)
      for (const [index, headers] of all.entries()) expect(read(decoder, write(encoder, headers))).toEqual([[`n${index}`, "v"]]);
  });

  test("empties the table and sends all headers as literals if a client requests a smaller table", () => {
    const encoder = new HeaderEncoder();
    write(encoder, common);
    encoder.setTableBytes(100);
    const after = write(encoder, common);
    expect(after[0]).toBe(0x20);
    expect(read(new HeaderDecoder(), after)).toHaveLength(2);
    expect(write(encoder, common).length).toBe(after.length - 1);
  });
});
