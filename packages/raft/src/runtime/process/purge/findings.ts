/** Collects the places that a scrub could not clean, and describes them for the caller of `purge`. */
import type { Group } from "../../group/group.js";
import { GROUP } from "../../log/group-log.js";
import { listFolder } from "../../log/read.js";
import { LOG_FOLDER } from "../../log/segment.js";
import type { Disk } from "../../ports.js";
import type { Task } from "../../task.js";
import type { PurgeFinding } from "../../wire/host-notes.js";
import { MAX_REPORTS } from "../../wire/host-notes.js";
import { MAX_FAILURE_CHARACTERS } from "../../wire/notes.js";
import { GROUPS_FOLDER, snapshotFolderOf } from "../group-folders.js";

/** Cutting a text can leave one, and it could not be encoded. */
const LONE_SURROGATE = /\p{Surrogate}/gu;
const MAX_NAMED = 20;
const MAX_SUBJECTS_CHARACTERS = MAX_FAILURE_CHARACTERS / 2;

/** The empty string for a node that is not part of a host. */
export function subjectOf({ name, hostProcess }: Pick<Group, "hostProcess" | "name">): string {
  if (name !== null) return `group ${JSON.stringify(name)}`;
  return hostProcess.passes === null ? "" : "the list of groups";
}

export class Findings {
  /** True if repeating the scrub may remove more, even if nothing is written meanwhile. */
  isIncomplete = false;
  readonly #byText = new Map<string, { readonly kind: PurgeFinding["kind"]; readonly subjects: string[] }>();

  add(kind: PurgeFinding["kind"], subject: string, text: string): void {
    const known = this.#byText.get(text) ?? { kind, subjects: [] };
    if (subject !== "") known.subjects.push(subject);
    this.#byText.set(text, known);
  }

  /** One for all subjects with the same text. They fit in one note. */
  get all(): readonly PurgeFinding[] {
    const all = Array.from(this.#byText, ([text, { kind, subjects }]) => ({
      kind,
      message: `${listed(subjects)}${text}`.slice(0, MAX_FAILURE_CHARACTERS).replace(LONE_SURROGATE, "?"),
    }));
    if (all.length <= MAX_REPORTS) return all;
    const message = `${all.length - MAX_REPORTS + 1} further places are not listed: fix the others, and purge again`;
    return [...all.slice(0, MAX_REPORTS - 1), { kind: "member", message }];
  }
}

function listed(subjects: readonly string[]): string {
  if (subjects.length === 0) return "";
  const named = subjects.slice(0, MAX_NAMED);
  while (named.length > 1 && named.join(", ").length > MAX_SUBJECTS_CHARACTERS) named.pop();
  return `${named.join(", ")}${subjects.length > named.length ? ` and ${subjects.length - named.length} more` : ""}: `;
}

/** Lists the files that a member never deletes by itself. */
export function* findQuarantined(disk: Disk, findings: Findings): Task<void> {
  const find = function* (folder: string, pattern: RegExp, text: string): Task<void> {
    for (const name of yield* listFolder(disk, folder))
      if (pattern.test(name)) findings.add("file", [disk.location, folder, name].filter(Boolean).join("/"), text);
  };
  const damaged = "set aside after damage. Delete it once you no longer need it";
  yield* find("", /^before-(recovery|force-new-cluster)$/, "kept from before a recovery. Delete it once you no longer need it");
  yield* find(LOG_FOLDER, /\.aside$/, damaged);
  const folders = (yield* listFolder(disk, GROUPS_FOLDER)).filter((name) => /^[0-9a-f]{8}$/.test(name));
  for (const group of [GROUP, ...folders.map((name) => Number.parseInt(name, 16))])
    yield* find(snapshotFolderOf(group), /\.damaged$/, damaged);
}
