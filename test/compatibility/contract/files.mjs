/** The tests that run against every back end of the client. */
export const CONTRACT_FILES = [
  ...["store", "lock", "watch", "job-contract", "login", "two-clusters"].map((name) => `client/${name}`),
  "server/gateway/beside-etcd",
].map((name) => `packages/quorate/test/${name}.slow.test.ts`);
