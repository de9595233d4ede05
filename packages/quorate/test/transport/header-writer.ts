/** Encodes header blocks in every form that a client may use: with or without Huffman coding, and with any table indexing. */
import { encodeInteger } from "../../src/transport/http2/hpack/encoder.js";
import { HeaderField } from "../../src/transport/http2/hpack/field.js";
import { HUFFMAN_CODES } from "../../src/transport/http2/hpack/huffman.js";
import { DynamicTable, STATIC_TABLE } from "../../src/transport/http2/hpack/tables.js";

export type Header = readonly [name: string, value: string];
export type Keep = "keep" | "leave" | "never";

export class HeaderWriter {
  readonly #table = new DynamicTable();

  /** To be sent before the first field of a block. */
  resize(bytes: number): Buffer {
    this.#table.resize(bytes);
    return encodeInteger(bytes, 0x1f, 0x20);
  }

  field([name, value]: Header, keep: Keep = "keep", isCoded = true): Buffer {
    const whole = this.#find((field) => field.name === name && field.value === value);
    if (whole > 0) return encodeInteger(whole, 0x7f, 0x80);
    const index = this.#find((field) => field.name === name);
    const [mask, flags] = { keep: [0x3f, 0x40], leave: [0x0f, 0], never: [0x0f, 0x10] }[keep] as [number, number];
    if (keep === "keep") this.#table.add(new HeaderField(name, value));
    const texts = [...(index === 0 ? [text(name, isCoded)] : []), text(value, isCoded)];
    return Buffer.concat([encodeInteger(index, mask, flags), ...texts]);
  }

  block(headers: readonly Header[]): Buffer {
    return Buffer.concat(headers.map((header) => this.field(header)));
  }

  /** Its index; 0: it is in no table. */
  #find(matches: (field: HeaderField) => boolean): number {
    const fixed = STATIC_TABLE.findIndex(matches) + 1;
    if (fixed > 0) return fixed;
    for (let index = 0; ; index++) {
      const field = this.#table.get(index);
      if (field === undefined) return 0;
      if (matches(field)) return STATIC_TABLE.length + 1 + index;
    }
  }
}

function text(value: string, isCoded: boolean): Buffer {
  const plain = Buffer.from(value, "latin1");
  const bytes = isCoded ? encodeHuffman(plain) : plain;
  return Buffer.concat([encodeInteger(bytes.length, 0x7f, isCoded ? 0x80 : 0), bytes]);
}

function encodeHuffman(plain: Uint8Array): Buffer {
  let bits = "";
  for (const byte of plain) {
    const code = HUFFMAN_CODES[byte];
    if (code !== undefined) bits += code.bits.toString(2).padStart(code.length, "0");
  }
  bits = bits.padEnd(Math.ceil(bits.length / 8) * 8, "1");
  return Buffer.from((bits.match(/.{8}/g) ?? []).map((each) => Number.parseInt(each, 2)));
}
