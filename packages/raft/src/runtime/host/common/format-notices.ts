/**
 * Tells each peer that this host's directory has the format of release 0.14.0 (process/identity.ts). A host of that release
 * upgrades its own only once it has been told, or has seen all hosts up together. Until then, it creates no objects and deletes
 * no replicas, and release 0.13.0 could open its directory and misread the group list.
 */
import type { Root } from "./host-view.js";
import { Notices } from "./notices.js";

export class FormatNotices extends Notices {
  constructor(root: Root) {
    super(root, () => ({ kind: "currentFormat" }));
  }
}
