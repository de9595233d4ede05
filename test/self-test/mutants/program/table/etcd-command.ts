/** `quorate etcd` must enforce its security flags, and its limits must not let members diverge. */
import { bugsIn, type Mutant } from "../mutant.js";

const LISTENERS = "cli/etcd/listeners";

export const ETCD_COMMAND: readonly Mutant[] = [
  ...bugsIn("packages/quorate/src/store/machine.ts", "cli/etcd/limits", [
    {
      id: "ET01",
      title: "a large transaction is applied while older builds would reject it",
      find: "this.featureVersion >= FeatureVersion.auth ? HIGHEST_MAX_TXN_OPS",
      replace: "this.featureVersion >= FeatureVersion.base ? HIGHEST_MAX_TXN_OPS",
    },
  ]),
  ...bugsIn("packages/quorate/src/server/tls/guard.ts", LISTENERS, [
    {
      id: "ET02",
      title: "an https address accepts plaintext",
      find: "guardFor(accepts.plaintext)",
      replace: "guardFor(accepts.tls)",
    },
  ]),
  ...bugsIn("packages/quorate/src/server/listen.ts", LISTENERS, [
    {
      id: "ET03",
      title: "a metrics address serves gRPC",
      find: "monitoring: { servesGrpc: false,",
      replace: "monitoring: { servesGrpc: true,",
    },
  ]),
  ...bugsIn("packages/quorate/src/server/tls/revocation.ts", LISTENERS, [
    {
      id: "ET04",
      title: "a certificate revocation list is not reloaded after it changes",
      find: "if (version === this.#version) return;",
      replace: 'if (this.#version !== "") return;',
    },
  ]),
  ...bugsIn("packages/quorate/src/cli/etcd/membership.ts", "cli/etcd/membership", [
    {
      id: "ET05",
      title: "a member whose peers report different cluster IDs joins the first cluster",
      find: "id !== undefined && other === undefined",
      replace: "id !== undefined && other !== id",
    },
    {
      id: "ET06",
      title: "a leftover --force-new-cluster splits the cluster at the next restart",
      find: "?.forced === true",
      replace: "?.forced === null",
    },
  ]),
];
