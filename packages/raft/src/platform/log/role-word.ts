const ROLE_WORDS = { follower: "follower", preCandidate: "pre-candidate", candidate: "candidate", leader: "leader" } as const;

/** A role as it is written in log lines. */
export function roleWord(role: keyof typeof ROLE_WORDS): string {
  return ROLE_WORDS[role];
}
