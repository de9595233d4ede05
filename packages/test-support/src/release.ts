/** The commit of the last release. A cluster upgrades from it without downtime, and benchmarks compare with it. */
export const LAST_RELEASE = "58434681";
