/**
 * The APIs that deterministic folders must not use: clocks, randomness, the platform, anything that differs between engines, and
 * promises where a driver must run synchronously. Replaying a cluster from its seed depends on this.
 */
import { type Folder, folderOf } from "./layout.js";
import { lineOf, nodesOf, stringOf, type Visit } from "./scanner.js";

type Ban = "time" | "platform" | "engine" | "promises";

/** Globals, by name. A member of something (`clock.setImmediate`) or a declared method of that name is not the global. */
const GLOBALS: Readonly<Record<Ban, readonly string[]>> = {
  time: words("Date performance Temporal setTimeout setInterval setImmediate clearTimeout clearInterval clearImmediate crypto"),
  // Most of these do not even compile here, for want of their types; a structural declaration could bring them back.
  platform: words(
    "process Buffer global globalThis console TextEncoder TextDecoder structuredClone AbortController AbortSignal " +
      "MessageChannel WebAssembly Atomics SharedArrayBuffer eval",
  ),
  engine: words("Intl WeakRef FinalizationRegistry"),
  promises: words("Promise async await queueMicrotask"),
};

/** Members, by name, whatever they are members of. */
const MEMBERS: Readonly<Record<Ban, readonly string[]>> = {
  time: [],
  platform: [],
  engine: words("localeCompare toLocaleString toLocaleUpperCase toLocaleLowerCase toLocaleDateString toLocaleTimeString"),
  promises: [],
};

/** Members of Math. The transcendental ones may differ in the last bit from one engine to the next. */
const MATH: Readonly<Record<Ban, readonly string[]>> = {
  time: ["random"],
  platform: [],
  engine: words(
    "acos acosh asin asinh atan atan2 atanh cbrt cos cosh exp expm1 hypot log log10 log1p log2 pow sin sinh tan tanh",
  ),
  promises: [],
};

const BANS: Readonly<Partial<Record<Folder, readonly Ban[]>>> = {
  "raft/core": ["time", "platform", "engine", "promises"],
  "raft/runtime": ["time", "platform", "engine", "promises"],
  // What a user's workload returns, and RaftNode itself, are promises: the simulator has to speak them.
  "raft/sim": ["time", "platform", "engine"],
  "raft/check": ["time", "platform"],
  "quorate/protocol": ["time", "platform", "engine", "promises"],
  "quorate/store": ["time", "platform", "engine", "promises"],
};

/** The promise face: what a program awaits is made here, and nothing in these files decides anything. */
export const PROMISE_FACE: ReadonlySet<string> = new Set([
  "packages/raft/src/runtime/facade/raft-host.ts",
  "packages/raft/src/runtime/facade/replica-hook.ts",
  "packages/raft/src/runtime/facade/backup-api.ts",
  "packages/raft/src/runtime/facade/placement-api.ts",
  "packages/raft/src/runtime/facade/route.ts",
  "packages/raft/src/runtime/facade/objects-api.ts",
  "packages/raft/src/runtime/facade/object-list.ts",
  "packages/raft/src/runtime/facade/membership-api.ts",
  "packages/raft/src/runtime/api/typed-call.ts",
  "packages/raft/src/runtime/facade/promised.ts",
  "packages/raft/src/runtime/api/node.ts",
  "packages/raft/src/runtime/facade/node-api.ts",
  "packages/raft/src/runtime/api/event-stream.ts",
  "packages/raft/src/runtime/api/interruptible.ts",
]);

/** These replace the global clocks and random sources with simulated ones, so they have to name them. */
const REPLACE_GLOBALS = ["packages/raft/src/runtime/controlled-time.ts", "packages/raft/src/sim/ports/controlled-globals.ts"];

/** The simulations among the tests. They follow the simulator's rules, so that their seeds replay. */
export const TEST_SIMULATIONS = /^packages\/raft\/test\/sim\/(crash-points|deployment)\/(?!.*\.test\.ts$).*\.ts$/;

/** Uses of banned names, one line each. */
export function bannedUses(sources: ReadonlyMap<string, string>): string[] {
  const found: string[] = [];
  for (const [path, text] of sources) {
    const folder = TEST_SIMULATIONS.test(path) ? "raft/sim" : folderOf(path);
    const bans = (folder === null ? [] : (BANS[folder] ?? [])).filter((ban) => ban !== "promises" || !PROMISE_FACE.has(path));
    if (bans.length === 0 || REPLACE_GLOBALS.includes(path)) continue;
    for (const visit of nodesOf(text)) {
      const name = usedName(visit);
      const ban = name === null ? undefined : bans.find((each) => isBanned(each, name));
      if (ban !== undefined) found.push(`${path}:${lineOf(text, visit.node)}: ${name} (${ban})`);
    }
  }
  return found;
}

/** `Math.log`, `.localeCompare`, `async`, `await` or the name of a possible global. Null if the node is none of these. */
function usedName({ node, field, parent }: Visit): string | null {
  if ("async" in node && node.async) return "async";
  if (node.type === "AwaitExpression" || ("await" in node && node.await)) return "await";
  if (node.type === "VariableDeclaration" && node.kind === "await using") return "await";
  if (node.type === "MemberExpression") {
    const member = node.computed ? stringOf(node.property) : node.property.name;
    const ofMath = node.object.type === "Identifier" && node.object.name === "Math";
    return member === null ? null : `${ofMath ? "Math" : ""}.${member}`;
  }
  // The name of a property or a method is no global: `clock.setImmediate`, `{ Date: 1 }`, `setImmediate(f: F): void`.
  const isKey = (field === "key" || field === "property") && parent !== null && "computed" in parent && !parent.computed;
  return node.type === "Identifier" && !isKey ? node.name : null;
}

function isBanned(ban: Ban, name: string): boolean {
  if (name.startsWith("Math.")) return MATH[ban].includes(name.slice("Math.".length));
  if (name.startsWith(".")) return MEMBERS[ban].includes(name.slice(1));
  return GLOBALS[ban].includes(name);
}

function words(text: string): string[] {
  return text.split(" ");
}
