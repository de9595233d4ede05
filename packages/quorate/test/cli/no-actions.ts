/** Stub actions for tests of a single command. Calling any other command fails the test. */
import type { Actions } from "../../src/cli/program.js";

const other = (): Promise<never> => Promise.reject(new Error("another command was run"));

export const NO_ACTIONS: Actions = {
  serve: other,
  etcd: other,
  dev: other,
  status: other,
  member: other,
  group: other,
  purge: other,
  kv: other,
  watch: other,
  hold: other,
  jobs: other,
  locks: other,
  console: other,
  auth: other,
  resetPassword: other,
  simulate: other,
  playground: other,
  check: other,
  offline: other,
};
