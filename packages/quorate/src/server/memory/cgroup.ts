/**
 * The memory limit that applies to this process's cgroup. `process.constrainedMemory()` reads only the process's own cgroup, and
 * so misses a limit on a systemd slice or a Kubernetes pod above it.
 */
import { readFileSync } from "node:fs";
import { posix } from "node:path";

const NO_LIMIT = Number.POSITIVE_INFINITY;

/** The smallest hard limit of the cgroup and its ancestors, in bytes. `read` returns "" for a file that cannot be read. */
export function cgroupMemoryLimit(read: (path: string) => string = readOrEmpty): number {
  const memberships = read("/proc/self/cgroup");
  const v1 = /^\d+:(?:[^:\n]*,)?memory(?:,[^:\n]*)?:(.*)$/m.exec(memberships)?.[1];
  const v2 = /^0::(.*)$/m.exec(memberships)?.[1];
  const limits = mountsOf(read("/proc/self/mountinfo")).flatMap((mount) => {
    // In v1, the kernel reports the effective limit, which includes ancestors that a container cannot see.
    if (mount.type === "cgroup" && mount.options.includes("memory"))
      return lineage(mount, v1)
        .slice(0, 1)
        .map((directory) => /^hierarchical_memory_limit (\d+)$/m.exec(read(`${directory}/memory.stat`))?.[1]);
    return mount.type === "cgroup2" ? lineage(mount, v2).map((directory) => read(`${directory}/memory.max`)) : [];
  });
  // Drops "max" and missing files.
  return Math.min(NO_LIMIT, ...limits.map(Number).filter((bytes) => bytes > 0));
}

interface Mount {
  /** The cgroup that is visible at `point`. */
  readonly root: string;
  readonly point: string;
  readonly type: string;
  readonly options: readonly string[];
}

/** Parses /proc/self/mountinfo, which writes spaces and backslashes in paths as octal escapes. */
function mountsOf(mountinfo: string): Mount[] {
  const decode = (path: string): string =>
    path.replaceAll(/\\([0-7]{3})/g, (_, octal: string) => String.fromCharCode(Number.parseInt(octal, 8)));
  return Array.from(
    mountinfo.matchAll(/^\S+ \S+ \S+ (\S+) (\S+) .* - (\S+) \S* (\S+)$/gm),
    ([, root = "", point = "", type = "", options = ""]) => ({
      root: decode(root),
      point: decode(point),
      type,
      options: options.split(","),
    }),
  );
}

/** The directories of a cgroup and of its ancestors, innermost first. Empty if the cgroup is not below the mount. */
function lineage({ root, point }: Mount, cgroup: string | undefined): string[] {
  if (cgroup === undefined) return [];
  const namesOf = (path: string): string[] => path.split("/").filter((name) => name !== "");
  const below = namesOf(posix.relative(root, cgroup));
  // ".." in the cgroup's own path means that it is outside this process's cgroup namespace.
  if (below.includes("..") || namesOf(cgroup).includes("..")) return [];
  return Array.from({ length: below.length + 1 }, (_, up) => posix.join(point, ...below.slice(0, below.length - up)));
}

function readOrEmpty(path: string): string {
  try {
    return readFileSync(path, "utf8");
  } catch {
    return "";
  }
}
