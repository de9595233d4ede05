/** The validated headers of a request. Source: RFC 9113, section 8. */
import { FieldKind, type HeaderField } from "./hpack/field.js";

export class RequestHeaders {
  readonly fields: readonly HeaderField[];
  /** The size of the list as RFC 9113 counts it. */
  readonly bytes: number;
  readonly method: string = "";
  readonly path: string = "";
  /** Infinity: not given. */
  readonly contentLength: number = Number.POSITIVE_INFINITY;
  /** Why the request is invalid. Null: it is valid. */
  readonly fault: string | null = null;

  constructor(fields: readonly HeaderField[], bytes: number) {
    this.fields = fields;
    this.bytes = bytes;
    let scheme = "";
    let seen = 0;
    let isAfterPseudo = false;
    for (const { kind, name, value } of fields) {
      if (kind === FieldKind.ORDINARY) {
        isAfterPseudo = true;
        continue;
      }
      if (kind === FieldKind.CONTENT_LENGTH) {
        isAfterPseudo = true;
        this.contentLength = Number(value);
        if (!/^[0-9]{1,15}$/.test(value)) this.fault ??= `content-length is ${JSON.stringify(value.slice(0, 100))}`;
        continue;
      }
      if (kind === FieldKind.WRONG || isAfterPseudo || (seen & (1 << kind)) !== 0) {
        this.fault ??= `the header ${JSON.stringify(name.slice(0, 100))} may not be there`;
        continue;
      }
      seen |= 1 << kind;
      if (kind === FieldKind.METHOD) this.method = value;
      else if (kind === FieldKind.PATH) this.path = value;
      else if (kind === FieldKind.SCHEME) scheme = value;
    }
    if (this.method === "" || (this.method !== "CONNECT" && (this.path === "" || scheme === ""))) {
      this.fault ??= ":method, :scheme or :path is missing";
    }
  }

  /** The first value of a header, or null. */
  get(name: string): string | null {
    for (const field of this.fields) if (field.name === name) return field.value;
    return null;
  }
}

/** Trailers of a request are not used, but must be valid. */
export function areTrailers(fields: readonly HeaderField[]): boolean {
  return fields.every(({ kind }) => kind === FieldKind.ORDINARY || kind === FieldKind.CONTENT_LENGTH);
}

/** Clients repeat a small number of distinct header lists. */
const KNOWN_REQUESTS = 8;

/** Remembers what was derived from the last few lists of headers, for requests with exactly the same field objects. */
export class KnownRequests<Value> {
  readonly #fields: (readonly HeaderField[])[] = [];
  readonly #values: Value[] = [];
  #next = 0;

  find(fields: readonly HeaderField[]): Value | undefined {
    for (let index = 0; index < this.#fields.length; index++) {
      if (isSame(this.#fields[index] as readonly HeaderField[], fields)) return this.#values[index];
    }
    return undefined;
  }

  add(fields: readonly HeaderField[], made: Value): void {
    this.#fields[this.#next] = fields;
    this.#values[this.#next] = made;
    this.#next = (this.#next + 1) % KNOWN_REQUESTS;
  }
}

function isSame(one: readonly HeaderField[], other: readonly HeaderField[]): boolean {
  if (one.length !== other.length) return false;
  // Compares from the end, because the last fields differ most often: deadlines, traces.
  for (let at = one.length - 1; at >= 0; at--) if (one[at] !== other[at]) return false;
  return true;
}
