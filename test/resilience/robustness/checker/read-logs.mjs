// `node read-logs.mjs FOLDER` prints the committed entries in a folder of log segments, as JSON with one list for each incarnation
// of a member. It fails if two members committed different entries at one index. `quorate log` cannot be used for this, because it
// omits compacted entries.
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { CommandKind } from "../../../../packages/quorate/dist/store/commands.js";
import { GROUP } from "../../../../packages/raft/dist/runtime/log/group-log.js";
import { LogReader } from "../../../../packages/raft/dist/runtime/log/log-reader.js";
import { decodeSegmentHeader } from "../../../../packages/raft/dist/runtime/log/segment.js";

/** @typedef {import("../../../../packages/raft/dist/core/types.js").Entry} Entry */
/** @typedef {Parameters<LogReader["read"]>[0] & { readonly bytes: Uint8Array }} Segment */

/** Returns each member's segments, oldest first. @param {string} folder */
function segmentsByMember(folder) {
  /** @type {Map<string, Segment[]>} */
  const members = new Map();
  for (const path of readdirSync(folder)) {
    const bytes = readFileSync(join(folder, path));
    const decoded = decodeSegmentHeader(bytes);
    // The segment was recycled before it could be copied. If no other member has its entries, etcd's code reports the gap.
    if (!decoded.ok) continue;
    const { header, length } = decoded.value;
    const member = `${header.name} ${header.incarnation}`;
    members.set(member, [...(members.get(member) ?? []), { path, header, headerLength: length, bytes }]);
  }
  for (const segments of members.values()) segments.sort((one, other) => one.header.id - other.header.id);
  return members;
}

/** @param {readonly Segment[]} segments */
function* committedEntries(segments) {
  /** @type {Entry[]} */
  let uncommitted = [];
  for (const [position, segment] of segments.entries()) {
    const next = segments[position + 1]?.header;
    const successor = next?.id === segment.header.id + 1 ? next : null;
    for (const found of new LogReader().read(segment, segment.bytes, successor)) {
      if (found.kind !== "batch") continue;
      for (const { item, logStart } of found.batch.steps) {
        if (logStart?.keepSuffix === false) uncommitted = [];
        if (item === undefined) continue;
        if (!("data" in item)) throw new Error(`entry ${item.index} in ${segment.path} is corrupt`);
        uncommitted = [...uncommitted.filter(({ index }) => index < item.index), item];
      }
      const commitIndex = found.batch.hardStates.get(GROUP)?.commitIndex ?? 0;
      yield* uncommitted.filter(({ index }) => index <= commitIndex);
      uncommitted = uncommitted.filter(({ index }) => index > commitIndex);
    }
  }
}

/** Names the command, so that logs_test.go does not depend on its number. @param {Entry} entry */
function describe({ index, term, type, data }) {
  if (type === "session") throw new Error(`entry ${index} belongs to a session, which etcd's clients do not use`);
  if (type !== "command") return { index, term, command: "", body: Buffer.from(data).toString("base64") };
  const [command] = Object.entries(CommandKind).find(([, number]) => number === data[0]) ?? [];
  if (command === undefined) throw new Error(`entry ${index} holds the unknown command ${data[0]}`);
  return { index, term, command, body: Buffer.from(data.subarray(1)).toString("base64") };
}

/** @type {Map<number, string>} */
const agreed = new Map();
const logs = [];
for (const [member, segments] of segmentsByMember(process.argv[2] ?? "")) {
  const log = Array.from(committedEntries(segments), describe);
  for (const entry of log) {
    const text = JSON.stringify(entry);
    if ((agreed.get(entry.index) ?? text) !== text) throw new Error(`${member} committed another entry at index ${entry.index}`);
    agreed.set(entry.index, text);
  }
  logs.push(log);
}
console.log(JSON.stringify(logs));
