import { describe, expect, test } from "vitest";
import { decoding } from "../../../src/core/bytes.js";
import { crc32c } from "../../../src/runtime/crc32c.js";
import type { Hello } from "../../../src/runtime/ports.js";
import {
  decodeOpening,
  decodeResponse,
  type Envelope,
  encodeAccepted,
  encodeOpening,
  encodeRefused,
  HandshakeReader,
  MAX_HANDSHAKE_BYTES,
  PROTOCOL_VERSIONS,
  type VersionRange,
} from "../../../src/runtime/wire/handshake.js";
import { bytesOf, flipBit, randomBytes, seededRandom } from "./bytes.js";

const HELLO: Hello = {
  clusterId: Uint8Array.from({ length: 16 }, (_, index) => index + 1),
  name: "anna",
  incarnation: 0xfedc_ba98_7654_3210n,
  boot: 7,
  address: "h:1",
  zone: "z",
  processId: 9n,
  founders: [
    { name: "anna", incarnation: 0xfedc_ba98_7654_3210n },
    { name: "bert", incarnation: 2n },
  ],
};

/** Returns the envelope, the reason why it is invalid, or null if more bytes are needed. */
function read(bytes: Uint8Array): Envelope | string | null {
  const read = decoding(() => new HandshakeReader().push(bytes));
  return read.ok ? read.value : read.reason;
}

function envelopeOf(bytes: Uint8Array): Envelope {
  const found = read(bytes);
  if (found === null || typeof found === "string") throw new Error(`not whole: ${found}`);
  return found;
}

const opening = (bytes: Uint8Array, ours?: VersionRange) => decoding(() => decodeOpening(envelopeOf(bytes), ours));
const answer = (bytes: Uint8Array) => decoding(() => decodeResponse(envelopeOf(bytes)));

/** Builds an envelope by hand, as another version would write it. */
function envelope(kind: number, min: number, max: number, body: Uint8Array, reserved = 0): Uint8Array {
  const header = Uint8Array.of(
    0x51,
    0x55,
    0x4f,
    0x52,
    min & 255,
    min >> 8,
    max & 255,
    max >> 8,
    kind,
    reserved,
    body.length & 255,
    body.length >> 8,
  );
  const checksum = new Uint8Array(4);
  new DataView(checksum.buffer).setUint32(0, crc32c(bytesOf(header, body)), true);
  return bytesOf(header, body, checksum);
}

describe("the handshake", () => {
  test("a handshake request has exactly the expected bytes", () => {
    const bytes = encodeOpening("bulk", { ...HELLO, founders: [{ name: "b", incarnation: 2n }] });
    const body = [
      2,
      ...HELLO.clusterId,
      4,
      0,
      97,
      110,
      110,
      97,
      0x10,
      0x32,
      0x54,
      0x76,
      0x98,
      0xba,
      0xdc,
      0xfe,
      7,
      0,
      0,
      0,
      0,
      0,
      0,
      0,
      1,
      1,
      0,
      98,
      2,
      0,
      0,
      0,
      0,
      0,
      0,
      0,
      ...[3, 0, 104, 58, 49],
      ...[1, 0, 122],
      ...[9, 0, 0, 0, 0, 0, 0, 0],
    ];
    expect(Array.from(bytes)).toEqual(
      Array.from(envelope(1, PROTOCOL_VERSIONS.min, PROTOCOL_VERSIONS.max, Uint8Array.from(body))),
    );
  });

  test("requests and responses round-trip", () => {
    for (const channel of ["main", "bulk"] as const) {
      expect(decodeOpening(envelopeOf(encodeOpening(channel, HELLO)))).toEqual({
        channel,
        hello: { ...HELLO, version: PROTOCOL_VERSIONS.max },
      });
    }
    const other: Hello = {
      clusterId: new Uint8Array(16),
      name: "ü€😀",
      incarnation: 0n,
      boot: Number.MAX_SAFE_INTEGER,
      founders: [],
    };
    expect(decodeResponse(envelopeOf(encodeAccepted(15, other)))).toEqual({
      ...other,
      address: "",
      zone: "",
      processId: 0n,
      version: 15,
    });
    expect(() => decodeResponse(envelopeOf(encodeRefused("not now")))).toThrow("it rejected this node: not now");
  });

  test("the largest hello fits", () => {
    const founders = Array.from({ length: 15 }, (_, index) => ({
      name: String.fromCharCode(97 + index).repeat(64),
      incarnation: BigInt(index),
    }));
    const bytes = encodeOpening("main", { ...HELLO, name: "n".repeat(64), founders });
    expect(bytes.length).toBeLessThan(MAX_HANDSHAKE_BYTES);
    expect(decodeOpening(envelopeOf(bytes)).hello.founders).toEqual(founders);
  });

  test("is parsed from chunks of any size, and trailing bytes are detected", () => {
    const bytes = encodeOpening("main", HELLO);
    const followed = bytesOf(bytes, Uint8Array.of(9, 8, 7));
    for (let cut = 0; cut <= bytes.length; cut += 1) {
      const reader = new HandshakeReader();
      const first = reader.push(followed.subarray(0, cut));
      if (cut < bytes.length) expect(first).toBeNull();
      const whole = cut < bytes.length ? reader.push(followed.subarray(cut)) : first;
      expect(whole?.isFollowed).toBe(cut < bytes.length);
    }
    const slow = new HandshakeReader();
    const found = Array.from(bytes, (byte) => slow.push(Uint8Array.of(byte)));
    expect(found.slice(0, -1).every((each) => each === null)).toBe(true);
    expect(found.at(-1)?.isFollowed).toBe(false);
  });
});

describe("versions", () => {
  test("a caller that supports only newer versions gets a readable rejection, whatever its body", () => {
    expect(opening(envelope(1, 97, 99, Uint8Array.of(1, 2, 3)))).toEqual({
      ok: false,
      reason: "the caller speaks peer protocol version 97 to 99, but this node speaks 15 to 16: upgrade this node first",
    });
  });

  test("the highest common version is chosen", () => {
    const bytes = encodeOpening("main", HELLO, { min: 1, max: 99 });
    expect(opening(bytes)).toMatchObject({ ok: true, value: { hello: { version: PROTOCOL_VERSIONS.max } } });
    expect(opening(bytes, { min: 1, max: 1 })).toMatchObject({ ok: true, value: { hello: { version: 1 } } });
    expect(opening(bytes, { min: 1, max: 3 })).toMatchObject({ ok: true, value: { hello: { version: 3 } } });
  });

  test("a rejection from a newer version can be parsed", () => {
    const words = Uint8Array.from("too old", (letter) => letter.charCodeAt(0));
    expect(answer(envelope(3, 97, 99, words))).toEqual({ ok: false, reason: "it rejected this node: too old" });
  });

  test("a version that was not offered is rejected", () => {
    expect(answer(encodeAccepted(13, HELLO))).toEqual({ ok: false, reason: "it chose version 13, which was not offered" });
    expect(answer(encodeAccepted(97, HELLO))).toEqual({ ok: false, reason: "it chose version 97, which was not offered" });
  });
});

describe("rejections", () => {
  const reported = (bytes: Uint8Array): string => {
    const answered = answer(bytes);
    return answered.ok ? "" : answered.reason.replace("it rejected this node: ", "");
  };

  test("the reason is truncated to 1 KiB at a character boundary, and a lone surrogate is replaced", () => {
    expect(reported(encodeRefused("€".repeat(2000)))).toBe("€".repeat(341));
    expect(reported(encodeRefused("a\ud800b"))).toBe("a\ufffdb");
  });

  test("a reason cannot inject terminal control sequences", () => {
    expect(reported(encodeRefused("a\u001b[2Jb\n\u202ec"))).toBe("a\\u001b[2Jb\\u000a\\u202ec");
  });

  test("a reason that is not valid text, or is too long, is rejected", () => {
    expect(reported(envelope(3, 15, 15, Uint8Array.of(0xff)))).toContain("is malformed");
    expect(reported(envelope(3, 15, 15, new Uint8Array(1025).fill(97)))).toContain("is malformed");
  });
});

describe("invalid input", () => {
  test("a foreign protocol is detected at its first byte, and named if it is a common one", () => {
    const letters = (text: string): Uint8Array => Uint8Array.from(text, (letter) => letter.charCodeAt(0));
    expect(read(letters("X"))).toBe("it does not speak the peer protocol (it begins with 58)");
    expect(read(letters("GET / HTTP/1.1"))).toContain("this is HTTP");
    expect(read(Uint8Array.of(0x16, 3, 1, 2, 0))).toContain("this is TLS");
  });

  test("an announced length above 4 KiB is rejected at the header", () => {
    const header = Uint8Array.of(0x51, 0x55, 0x4f, 0x52, 1, 0, 1, 0, 1, 0, 0xff, 0xff);
    expect(read(header)).toBe("its handshake declares 65535 bytes, but the limit is 4080");
  });

  test("the body may be exactly 4 KiB, but no larger", () => {
    expect(read(envelope(1, 1, 1, new Uint8Array(4080)))).toMatchObject({ isFollowed: false });
    expect(read(bytesOf(envelope(1, 1, 1, new Uint8Array(4080)), Uint8Array.of(0)))).toMatchObject({ isFollowed: true });
    expect(read(envelope(1, 1, 1, new Uint8Array(4081)))).toContain("the limit is 4080");
  });

  test("invalid version ranges and nonzero reserved fields are rejected", () => {
    const body = new Uint8Array(1);
    expect(read(envelope(1, 0, 1, body))).toContain("invalid version range");
    expect(read(envelope(1, 2, 1, body))).toContain("invalid version range");
    expect(read(envelope(1, 1, 1, body, 1))).toContain("has 1 in a reserved byte that must be 0");
  });

  test("a handshake request is not accepted as a response, nor a response as a request", () => {
    expect(answer(encodeOpening("main", HELLO))).toMatchObject({ ok: false, reason: expect.stringContaining("echoes") });
    expect(opening(encodeAccepted(1, HELLO))).toMatchObject({ ok: false });
    expect(answer(envelope(9, 1, 1, new Uint8Array()))).toMatchObject({ ok: false });
  });

  test.each<[string, (body: Uint8Array) => Uint8Array]>([
    ["an unknown channel", (body) => bytesOf(Uint8Array.of(3), body.subarray(1))],
    ["channel 0", (body) => bytesOf(Uint8Array.of(0), body.subarray(1))],
    ["an extra byte", (body) => bytesOf(body, Uint8Array.of(0))],
    ["a missing byte", (body) => body.subarray(0, -1)],
    ["no body at all", () => new Uint8Array()],
    ["an empty name", (body) => bytesOf(body.subarray(0, 17), Uint8Array.of(0, 0), body.subarray(23))],
    ["a name that is not UTF-8", (body) => bytesOf(body.subarray(0, 19), Uint8Array.of(0xc0, 0x80, 97, 97), body.subarray(23))],
    ["half a surrogate pair", (body) => bytesOf(body.subarray(0, 19), Uint8Array.of(0xed, 0xa0, 0x80, 97), body.subarray(23))],
    ["a boot number above 2^53", (body) => bytesOf(body.subarray(0, 31), new Uint8Array(8).fill(0xff), body.subarray(39))],
    [
      "initial members out of order",
      (body) => bytesOf(body.subarray(0, 40), body.subarray(54, 68), body.subarray(40, 54), body.subarray(68)),
    ],
    [
      "a duplicate initial member",
      (body) => bytesOf(body.subarray(0, 40), body.subarray(40, 54), body.subarray(40, 54), body.subarray(68)),
    ],
    [
      "too many initial members",
      (body) =>
        bytesOf(
          body.subarray(0, 39),
          Uint8Array.of(16),
          ...Array.from({ length: 16 }, (_, index) => Uint8Array.of(1, 0, 97 + index, 0, 0, 0, 0, 0, 0, 0, 0)),
          body.subarray(68),
        ),
    ],
  ])("a body with %s is rejected, and the caller is told why", (_, change) => {
    const body = envelopeOf(encodeOpening("main", HELLO)).body;
    const reason = expect.stringContaining("is malformed");
    expect(opening(envelope(1, 15, 15, change(body)))).toMatchObject({ ok: false, reason });
  });

  test("every flipped bit is detected", () => {
    const bytes = encodeOpening("main", HELLO);
    for (let bit = 0; bit < bytes.length * 8; bit += 1) {
      // A changed length makes the reader wait for more bytes, or read the checksum at the wrong offset.
      expect(typeof (read(flipBit(bytes, bit)) ?? "more")).toBe("string");
    }
  });

  test("random bodies with a valid checksum are either parsed or rejected with a reason", () => {
    const random = seededRandom(3);
    const good = envelopeOf(encodeOpening("main", HELLO)).body;
    for (let round = 0; round < 5000; round += 1) {
      const body = round % 2 === 0 ? randomBytes(random, random() % 100) : flipBit(good, random() % (good.length * 8));
      const whole = envelope(1 + (random() % 3), 15, 15, body);
      for (const read of [opening(whole), answer(whole)]) if (!read.ok) expect(read.reason).toMatch(/^(its?|the caller('s)?) /);
    }
  });
});
