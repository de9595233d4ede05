/** Lets a node join a cluster whose initial members and token it does not know. */
import type { RaftNodeOptions } from "../../runtime/api/node-options.js";
import { hexadecimal } from "../../runtime/cluster-id.js";
import { peerSecurityOf } from "../tls/peer-security.js";
import { LONG_LOOKUP_MS } from "./names.js";
import { DEFAULT_SETTINGS } from "./options.js";
import { sendProbe } from "./probe.js";

const CLUSTER_ID_BYTES = 16;
const SETTINGS = { ...DEFAULT_SETTINGS, lookupTimeoutMs: LONG_LOOKUP_MS };

/**
 * Asks the member at a peer address for its cluster ID, for use as `OpenExtras.clusterId`. The caller authenticates like a peer.
 * Rejects with the reason if the member is unreachable or refuses.
 * @internal
 */
export function askClusterId(address: string, security: Pick<RaftNodeOptions, "tls" | "secret"> = {}): Promise<string> {
  return new Promise((resolve, reject) => {
    sendProbe(address, new Uint8Array(0), peerSecurityOf(security), SETTINGS, (error, response) => {
      if (response?.length === CLUSTER_ID_BYTES) resolve(hexadecimal(response));
      else reject(error ?? new Error("its response is not a cluster ID"));
    });
  });
}
