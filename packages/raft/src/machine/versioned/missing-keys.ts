/**
 * Catches a key that was added to `initial` without a migration, at the command that would commit NaN or "undefined" because of it.
 *
 * The missing key alone proves nothing. A command may have deleted it, or the code may supply a default, so neither refusing to
 * start nor restoring its initial value would be right.
 */
import type { MachineCodec } from "../values/codec.js";
import { decode } from "../values/round-trip.js";
import { entriesOf, kindOf, pathTo } from "../values/values.js";

/** Bounds the check before each batch. An object with more keys than fit is a table rather than a record. */
const MAX_KEYS = 256;

type Path = readonly string[];
type Fields = Record<string, unknown>;

export class InitialKeys {
  readonly #initial: () => Fields;
  /** The keys of `initial` and of the plain objects in it, outermost first. */
  readonly #paths: Path[] = [];

  constructor(codec: MachineCodec, initial: Uint8Array) {
    this.#initial = () => decode(codec, initial) as Fields;
    const objects: [Path, unknown][] = [[[], this.#initial()]];
    for (const [path, object] of objects) {
      const members = kindOf(object) === "object" ? Object.entries(object as Fields) : [];
      if (this.#paths.length + members.length > MAX_KEYS) continue;
      for (const [key, value] of members) {
        this.#paths.push([...path, key]);
        objects.push([[...path, key], value]);
      }
    }
  }

  missingFrom(state: object): readonly Path[] {
    return this.#paths.filter((path) => isMissing(state, path));
  }

  /** Gives the missing keys their initial values. */
  fill(state: object): void {
    const initial = this.#initial();
    for (const path of this.missingFrom(state)) {
      const key = path.at(-1) as string;
      (parentOf(state, path) as Fields)[key] = parentOf(initial, path)?.[key];
    }
  }
}

function parentOf(root: object, path: Path): Fields | null {
  let object: unknown = root;
  for (let at = 0; at < path.length - 1 && kindOf(object) === "object"; at += 1) object = (object as Fields)[path[at] as string];
  return kindOf(object) === "object" ? (object as Fields) : null;
}

function isMissing(state: object, path: Path): boolean {
  const parent = parentOf(state, path);
  return parent !== null && !Object.hasOwn(parent, path.at(-1) as string);
}

const TRACE = /undefined|NaN/;

/** What a call has produced or was given, as far as computing with `undefined` can show in it. */
export class Traces {
  nans = 0;
  readonly #texts = new Set<string>();

  constructor(value: unknown) {
    this.#add(value);
  }

  #add(value: unknown): void {
    if (typeof value === "string") this.#texts.add(value);
    else if (kindOf(value) === null) this.nans += Number(Number.isNaN(value instanceof Date ? value.getTime() : value));
    else for (const entry of entriesOf(value as object)) for (const each of entry) this.#add(each);
  }

  get hasText(): boolean {
    return [...this.#texts].some((text) => TRACE.test(text));
  }

  /**
   * Whether `other` has one of these texts with a value in place of its trace, such as "$20" for "$NaN". The trace alone proves
   * nothing, because stored text and random IDs can contain it.
   */
  isCompletedBy(other: Traces): boolean {
    const candidates = [...other.#texts].filter((text) => !this.#texts.has(text));
    return [...this.#texts].some((text) => {
      const [start = "", ...rest] = other.#texts.has(text) ? [] : text.split(TRACE);
      const end = rest.at(-1);
      return end !== undefined && start + end !== "" && candidates.some((each) => each.startsWith(start) && each.endsWith(end));
    });
  }
}

export function describeMissing(paths: readonly Path[]): string {
  const names = paths.slice(0, 3).map((path) => path.reduce((parent, key) => pathTo(parent, "object", key), "state"));
  return `initial has ${names.join(", ")}, but the stored state does not. To add a key, raise version, and assign the key in a migration`;
}
