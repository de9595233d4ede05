/**
 * The stores that were opened with `reuse`. A framework that bundles or reloads an application evaluates this module several
 * times in one process, so they are kept on the global object.
 */
import { resolve } from "node:path";
import { untilAborted } from "../client/basics/signals.js";
import { abortedBy, type Codec, StoreError } from "../client/index.js";
import { describeDifference, digestsOf, type OptionDigests } from "./option-digests.js";
import type { StoreOptions } from "./options.js";

/** Returns the same store for the same codec, and otherwise a view of it. */
export type StoreFor<Result> = (codec: Codec<unknown> | undefined) => Result;

/** Other copies of the package read these entries, and may be of another version, so they can only gain fields. */
interface Entry<Result> {
  readonly digests: OptionDigests;
  readonly opened: Promise<StoreFor<Result>>;
}

const REGISTRY = Symbol.for("quorate.reusedStores");

/** Calls `open` unless this process has already opened the directory. `open` must call `forget` when its store has closed. */
export async function reuseStore<Result>(
  options: StoreOptions<unknown>,
  open: (options: StoreOptions<unknown>, forget: () => void) => Promise<StoreFor<Result>>,
): Promise<Result> {
  const globals = globalThis as { [REGISTRY]?: Map<string, Entry<Result>> };
  globals[REGISTRY] ??= new Map();
  const entries = globals[REGISTRY];

  // A framework may also evaluate the application in other processes, as Next.js does to render static pages.
  const { signal, ...rest } = { ...options, shared: options.shared ?? true };
  const { directory, codec, logger: _logger, ...compared } = rest;
  const path = resolve(directory);
  const digests = digestsOf(compared);
  let entry = entries.get(path);
  if (entry === undefined) {
    const forget = (): void => {
      if (entries.get(path) === entry) entries.delete(path);
    };
    entry = { digests, opened: open(rest, forget) };
    entries.set(path, entry);
    entry.opened.catch(forget);
  }
  const difference = describeDifference(entry.digests, digests);
  if (difference !== null)
    throw new StoreError(
      "invalidArgument",
      `${path} is already open in this process, with a different value of ${difference}: pass the same options in every call, ` +
        "and restart the process after changing them",
      { reason: "conflictingOptions" },
    );
  if (signal === undefined) return (await entry.opened)(codec);
  // A signal ends only its caller's wait, because other callers may be waiting for the same store.
  const storeFor = await untilAborted(entry.opened, signal, () => {
    throw abortedBy(signal.reason);
  });
  return storeFor(codec);
}
