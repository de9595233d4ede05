/** What to do about an unusable data directory. Every such error ends with this text. */
export const REMEDY =
  "Remove this member from the cluster, move its directory aside, and add the member again with an empty directory and, unless it uses discovery, the join option. If it is the only member, follow docs/guides/disaster.md instead";

/** The remedy if the node is known to be the only member. */
export const REMEDY_ALONE =
  "If the lost entries had added members, replace this one on another member. Otherwise keep the directory: it is the only copy of the data. Restore a backup, or, unless the state machine is on disk, recover the readable data (quorate recover; docs/guides/disaster.md)";

/** The remedy for one of multiple groups, while the others keep running. */
export const REMEDY_GROUP =
  "If the lost entries had added members, replace this one on another member. Otherwise keep the directory: it has the only copy of this group's data. To go back to a backup, call host.restoreGroup with another name, or after host.removeGroup (docs/guides/disaster.md)";
