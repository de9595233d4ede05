/** What to do about a directory that a member can't go on with: the last sentence of every such refusal. */
export const REMEDY =
  "Remove this member from the cluster, keep the directory aside, and add the member again with an empty one. If it is the only member, don't: docs/guides/disaster.md says what can be done";

/** The same where it is known that there is nobody else. */
export const REMEDY_ALONE =
  "Keep the directory: it is all that there is. Restore a backup, or go on with what is left of it (quorate recover; docs/guides/disaster.md)";

/** The same for one of many groups, while the others go on. */
export const REMEDY_GROUP =
  "Keep the directory: nobody else has what it holds of this group. Its state can be taken from a backup; once the group is removed, another may have its name";
