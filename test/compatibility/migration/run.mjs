// Keys with history, leases and users go from etcd to Quorate and back: `npm run suite -- migration [--keys N]`.
// The newest etcd gets N keys. Without --keys, it gets 100,000, and the older versions are checked too, with fewer keys.
import { parseArgs } from "node:util";
import { etcdPrograms, NEWEST_ETCD, runMigrationTest } from "../../tools/etcd-programs.mjs";

const MIN_KEYS = 2000;
/** Go cannot build etcd 3.4 as a module, so it comes from PATH. Debian has that version. */
const INSTALLED = { etcd: "etcd", etcdctl: "etcdctl", etcdutl: "etcdctl" };

const { values } = parseArgs({ options: { keys: { type: "string" } } });
const keys = Number(values.keys ?? 100_000);
if (!Number.isSafeInteger(keys) || keys < MIN_KEYS) {
  console.error(`--keys is "${values.keys}": it must be a whole number of at least ${MIN_KEYS}`);
  process.exit(2);
}
const older = values.keys === undefined ? [INSTALLED, etcdPrograms("3.5.33"), etcdPrograms("3.6.14")] : [];
const cases = [...older.map((programs) => ({ ...programs, keys: 10_000 })), { ...etcdPrograms(NEWEST_ETCD), keys }];
runMigrationTest("round-trip.slow", { MIGRATION_CASES: JSON.stringify(cases.map((each) => ({ ...each, members: 3 }))) });
