/** What to do about an unusable data directory. Every such error ends with this text. */
export const REMEDY =
  "Remove this member from the cluster, keep the directory aside, and add the member again with an empty one. If it is the only member, don't: docs/guides/disaster.md says what can be done";

/** The remedy if the node is known to be the only member. */
export const REMEDY_ALONE =
  "Keep the directory: it is all that there is. Restore a backup, or go on with what is left of it (quorate recover; docs/guides/disaster.md)";

/** The remedy for one of multiple groups, while the others keep running. */
export const REMEDY_GROUP =
  "Keep the directory: nobody else has what it holds of this group. Its state can be taken from a backup; once the group is removed, another may have its name";
