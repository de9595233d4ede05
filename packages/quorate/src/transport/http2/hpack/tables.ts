/** The tables that indexes point into. Source: RFC 7541, sections 2.3 and 4 and appendix A. */
import { HeaderField } from "./field.js";

const STATIC_TEXTS = `:authority
:method GET
:method POST
:path /
:path /index.html
:scheme http
:scheme https
:status 200
:status 204
:status 206
:status 304
:status 400
:status 404
:status 500
accept-charset
accept-encoding gzip, deflate
accept-language
accept-ranges
accept
access-control-allow-origin
age
allow
authorization
cache-control
content-disposition
content-encoding
content-language
content-length
content-location
content-range
content-type
cookie
date
etag
expect
expires
from
host
if-match
if-modified-since
if-none-match
if-range
if-unmodified-since
last-modified
link
location
max-forwards
proxy-authenticate
proxy-authorization
range
referer
refresh
retry-after
server
set-cookie
strict-transport-security
transfer-encoding
user-agent
vary
via
www-authenticate`;

/** The first index is 1. */
export const STATIC_TABLE: readonly HeaderField[] = STATIC_TEXTS.split("\n").map((line) => {
  const [name = "", ...value] = line.split(" ");
  return new HeaderField(name, value.join(" "));
});

/** The initial size on both sides. */
export const DEFAULT_TABLE_BYTES = 4096;

/** Room for the number of entries that fit into 4,096 bytes, which is the most that this side allows. */
const RING_SLOTS = 128;

/** The latest field has the lowest index. */
export class DynamicTable {
  readonly #ring: (HeaderField | undefined)[] = Array.from({ length: RING_SLOTS }, () => undefined);
  #newest = 0;
  #count = 0;
  #bytes = 0;
  #capacity = DEFAULT_TABLE_BYTES;

  get(index: number): HeaderField | undefined {
    return index < this.#count ? this.#ring[(this.#newest - index) & (RING_SLOTS - 1)] : undefined;
  }

  /** A field that is larger than the table empties it and is not added. */
  add(field: HeaderField): void {
    this.#shrink(this.#capacity - field.bytes);
    if (field.bytes > this.#capacity) return;
    this.#newest = (this.#newest + 1) & (RING_SLOTS - 1);
    this.#ring[this.#newest] = field;
    this.#count += 1;
    this.#bytes += field.bytes;
  }

  /** At most `DEFAULT_TABLE_BYTES`. */
  resize(capacity: number): void {
    this.#capacity = capacity;
    this.#shrink(capacity);
  }

  #shrink(bytes: number): void {
    while (this.#count > 0 && this.#bytes > bytes) {
      this.#count -= 1;
      const oldest = (this.#newest - this.#count) & (RING_SLOTS - 1);
      this.#bytes -= this.#ring[oldest]?.bytes ?? 0;
      this.#ring[oldest] = undefined;
    }
  }
}
