/** Memory limits on the process's cgroup and on its ancestors. */
import { expect, test } from "vitest";
import { cgroupMemoryLimit } from "../../src/server/memory/cgroup.js";

const V2 = "30 24 0:26 / /sys/fs/cgroup rw,nosuid shared:4 - cgroup2 cgroup2 rw,nsdelegate\n";
const v1 = (root: string): string =>
  `37 36 0:33 ${root} /sys/fs/cgroup/cpu rw - cgroup cgroup rw,cpu\n` +
  `40 36 0:36 ${root} /sys/fs/cgroup/memory rw - cgroup cgroup rw,memory\n` +
  "46 36 0:42 / /sys/fs/cgroup/unified rw - cgroup2 cgroup2 rw\n";

function limit(cgroup: string, mountinfo: string, files: Readonly<Record<string, string>>): number {
  const all: Record<string, string> = { "/proc/self/cgroup": cgroup, "/proc/self/mountinfo": mountinfo };
  for (const [path, text] of Object.entries(files)) all[`/sys/fs/cgroup/${path}`] = `${text}\n`;
  return cgroupMemoryLimit((path) => all[path] ?? "");
}

test("v2: the smallest limit of the cgroup and its ancestors applies", () => {
  const files = { "a.slice/memory.max": "500", "a.slice/b.slice/memory.max": "900", "a.slice/b.slice/c/memory.max": "max" };
  expect(limit("0::/a.slice/b.slice/c\n", V2, { ...files, "other.slice/memory.max": "1" })).toBe(500);
});

test("v2: in a cgroup namespace, the container's limit is at the mount point", () => {
  expect(limit("0::/\n", V2, { "memory.max": "700" })).toBe(700);
  expect(limit("0::/init.scope\n", V2, { "memory.max": "700" })).toBe(700);
  expect(limit("0::/../elsewhere\n", V2, { "memory.max": "700" })).toBe(Number.POSITIVE_INFINITY);
});

test("v1: the hierarchical limit applies, on a host and in a container", () => {
  const stat = "cache 0\nhierarchical_memory_limit 600\nhierarchical_memsw_limit 100";
  const cgroup = "5:cpu:/other\n4:memory:/a\\x2db/c\n0::/\n";
  expect(limit(cgroup, v1("/"), { "memory/a\\x2db/c/memory.stat": stat })).toBe(600);
  expect(limit(cgroup, v1("/a\\134x2db/c"), { "memory/memory.stat": stat })).toBe(600);
  expect(limit(cgroup, v1("/unrelated"), { "memory/memory.stat": stat })).toBe(Number.POSITIVE_INFINITY);
});

test("there is no limit without cgroups, or if none is set", () => {
  expect(limit("", "", {})).toBe(Number.POSITIVE_INFINITY);
  expect(limit("0::/a\n", V2, { "a/memory.max": "max" })).toBe(Number.POSITIVE_INFINITY);
});
