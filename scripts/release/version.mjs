// The version that the root and all workspaces share.
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

/**
 * A package.json, or its entry in the lock file.
 * @typedef {object} Versioned
 * @property {string} name
 * @property {string} version
 * @property {string[]} [workspaces]
 * @property {Record<string, string>} [dependencies]
 * @property {Record<string, string>} [devDependencies]
 * @property {Record<string, Versioned>} [packages] only in the lock file itself
 */

const VERSION = /^(0|[1-9]\d*)\.(0|[1-9]\d*)\.(0|[1-9]\d*)(-(alpha|beta|rc)\.(0|[1-9]\d*))?$/;

/** Throws unless `version` can be released after `current`, or is the same. @param {string} version @param {string} current */
export function checkVersion(version, current) {
  if (!VERSION.test(version))
    throw new Error(`"${version}" is not a version: use the form 1.2.3 or 1.2.3-rc.1 (or alpha, or beta)`);
  // The suffix makes a release sort after its prereleases.
  const key = (/** @type {string} */ text) => (text.includes("-") ? text : `${text}-z`);
  if (key(version).localeCompare(key(current), "en", { numeric: true }) < 0)
    throw new Error(`${version} is lower than the current version: use ${current} or a later one`);
}

/**
 * Returns the changelog with `version` and today's date on its first section, which must be "Unreleased" or that version already.
 * A prerelease leaves the heading as it is, because its entries also belong to the final release.
 * @param {string} changelog @param {string} version
 */
export function changelogFor(changelog, version) {
  const first = /^## (.*)$/m.exec(changelog)?.[1];
  if (first === version) return changelog;
  if (first !== "Unreleased")
    throw new Error(`CHANGELOG.md has no entries for ${version}: add them at the top, under "## Unreleased"`);
  if (changelog.includes(`\n## ${version}\n`))
    throw new Error(`CHANGELOG.md has unreleased entries above those of ${version}: use a later version`);
  const heading = `## ${version}\n\nReleased on ${new Date().toISOString().slice(0, 10)}.`;
  return version.includes("-") ? changelog : changelog.replace(/^## Unreleased$/m, heading);
}

/**
 * Sets the version in the manifests, in their dependencies on each other, and in the lock file. It does not run npm, which would
 * also rewrite the lock file's other entries according to its own version and the registry.
 * @param {string} root @param {string} version
 */
export function setVersion(root, version) {
  const folders = ["", ...(read(join(root, "package.json")).workspaces ?? [])];
  const files = new Map(folders.map((folder) => join(root, folder, "package.json")).map((path) => [path, read(path)]));
  const manifests = [...files.values()];
  const lock = read(join(root, "package-lock.json"));
  files.set(join(root, "package-lock.json"), lock);

  for (const entry of [...files.values(), ...folders.flatMap((folder) => lock.packages?.[folder] ?? [])]) {
    entry.version = version;
    for (const dependencies of [entry.dependencies ?? {}, entry.devDependencies ?? {}])
      for (const { name } of manifests) if (dependencies[name]?.startsWith("file:") === false) dependencies[name] = version;
  }
  for (const [path, content] of files) writeFileSync(path, `${JSON.stringify(content, null, 2)}\n`);
}

/** @param {string} path */
function read(path) {
  /** @type {unknown} */
  const content = JSON.parse(readFileSync(path, "utf8"));
  return /** @type {Versioned} */ (content);
}
