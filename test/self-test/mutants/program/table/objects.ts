/** An object in a shard behaves like a machine of its own. */
import { bugsIn, type Mutant } from "../mutant.js";

const SHARDS = "packages/raft/src/machine/shards";
const LIST = "packages/raft/src/runtime/host/list";
const SIMULATION = "sim/groups/random-objects";

export const OBJECTS: readonly Mutant[] = [
  // Packing is local: an object is the same on every member, whatever that member has packed.
  ...bugsIn(`${SHARDS}/object-store.ts`, SIMULATION, [
    {
      id: "SH01",
      title: "an object is packed again as the record that it had before its timers or keys changed",
      find: "unpacked.record = null; this.#count(cell, -1);",
      replace: "this.#count(cell, -1);",
    },
    {
      id: "SH02",
      title: "a page does not wake for the timers of an object that is packed into it",
      find: "this.#insert(cell.name as string, record, wakeAt);",
      replace: "this.#insert(cell.name as string, record, Number.POSITIVE_INFINITY);",
    },
    {
      id: "SH03",
      title: "an object that is unpacked gets its swept keys back",
      find: "cell.keys.sweep(this.sweptBefore);",
      replace: "",
    },
  ]),

  // The replicas of a shard write the same snapshot.
  ...bugsIn(`${SHARDS}/pages.ts`, "machine/shard", [
    {
      id: "SH13",
      title: "a page's buffer is reused before a snapshot has written it",
      find: "--page.holders > 0",
      replace: "--page.holders > 1",
    },
  ]),
  ...bugsIn(`${SHARDS}/shard-snapshot.ts`, SIMULATION, [
    {
      id: "SH04",
      title: "a snapshot has the unpacked objects in the order in which they were unpacked",
      find: "cells.sort((a, b) => (a.name < b.name ? -1 : 1));",
      replace: "",
    },
    {
      id: "SH05",
      title: "a snapshot keeps the swept keys of packed objects",
      find: "sweptRecords(page, cutoff)",
      replace: "sweptRecords(page, 0)",
    },
  ]),

  // A destroyed object loses its timers, and keeps its events and keys.
  ...bugsIn("packages/raft/src/machine/versioned/cell.ts", SIMULATION, [
    {
      id: "SH06",
      title: "the timers of a destroyed object still fire",
      find: "this.timers.clear();",
      replace: "",
    },
    {
      id: "SH07",
      title: "a destroyed object loses its keys with its last event",
      find: "return !this.hasState && this.keys.size === 0;",
      replace: "return !this.hasState;",
    },
  ]),
  ...bugsIn(`${SHARDS}/object-rewrite.ts`, "sim/groups/random-deploys", [
    {
      id: "SH08",
      title: "the events of a destroyed object miss their migrations",
      find: "|| !cell.hasState) continue;",
      replace: "|| cell.isDestroyed) continue;",
    },
  ]),

  // An object is never in two places.
  ...bugsIn("packages/raft/src/runtime/host/objects/object-finder.ts", SIMULATION, [
    {
      id: "SH09",
      title: "an object that has a group is looked for in its shard",
      find: "if (list.isGrouped(object)) return name;",
      replace: "if (list.isGrouped(object) && list.names.shardCountOf(kind) === undefined) return name;",
    },
  ]),
  ...bugsIn(`${LIST}/group-list.ts`, { file: "runtime/host/objects/shards", test: "waited for their removal" }, [
    {
      id: "SH10",
      title: "a command goes to the shard while the object's group is being removed, and may still acknowledge writes",
      find: "this.find(name) ?? this.findRemoving(name) ?? this.reservations.find(name)?.record",
      replace: "this.find(name) ?? this.reservations.find(name)?.record",
    },
  ]),
  ...bugsIn(`${LIST}/taken-names.ts`, "runtime/host/objects/shard-names", [
    {
      id: "SH11",
      title: "a late creation gives an object a group, although its kind has a shard",
      find: "(!isShard(record) || parseShardName(record.name)?.count !== count)",
      replace: "isShard(record) && parseShardName(record.name)?.count !== count",
    },
    {
      id: "SH12",
      title: "a kind gets shards of two counts",
      find: "(!isShard(record) || parseShardName(record.name)?.count !== count)",
      replace: "!isShard(record)",
      caughtBy: { file: "runtime/host/objects/shards", test: "hosts with other numbers" },
    },
  ]),
];
