/** A migration must preserve what clients can observe, and must refuse a file that it cannot read completely. */
import { bugsIn, type Mutant } from "../mutant.js";

const BOLT = "store/etcd-snapshot/bolt";
const CONVERT = "store/etcd-snapshot/convert";

export const MIGRATION: readonly Mutant[] = [
  ...bugsIn("packages/quorate/src/store/etcd-snapshot/bolt-reader.ts", BOLT, [
    {
      id: "MG01",
      title: "the older of the two bbolt meta pages is used",
      find: "second.transaction > first.transaction",
      replace: "second.transaction < first.transaction",
    },
    {
      id: "MG02",
      title: "a bbolt branch page whose element count is too low is accepted",
      find: "view.getUint32(PAGE_HEADER_BYTES, true) !== count * ELEMENT_BYTES",
      replace: "view.getUint32(PAGE_HEADER_BYTES, true) < count * ELEMENT_BYTES",
    },
  ]),
  ...bugsIn("packages/quorate/src/store/etcd-snapshot/bolt-writer.ts", BOLT, [
    {
      id: "MG03",
      title: "a bbolt branch page is written with a single child",
      find: "index < level.length - 2",
      replace: "index < level.length - 1",
    },
  ]),
  ...bugsIn("packages/quorate/src/store/etcd-snapshot/import.ts", CONVERT, [
    {
      id: "MG04",
      title: "an import ignores a scheduled compaction",
      find: " || name === MetaKey.scheduledCompaction",
      replace: "",
    },
    {
      id: "MG05",
      title: "an import sets the revision to that of the last record, below the compacted revision",
      find: "Math.max(1, lastRevision, compactedRevision)",
      replace: "Math.max(1, lastRevision)",
    },
    {
      id: "MG06",
      title: "imported data is served without authentication",
      find: "this.machine.importAuth(auth)",
      replace: "this.machine.importAuth({ ...auth, enabled: false })",
    },
  ]),
  ...bugsIn("packages/quorate/src/store/etcd-snapshot/export.ts", CONVERT, [
    {
      id: "MG07",
      title: "an export omits revisions that are compacted while it runs",
      find: "keyEntries(view, currentRevision, compactedRevision)",
      replace: "keyEntries(view, currentRevision, machine.compactedRevision)",
    },
  ]),
];
