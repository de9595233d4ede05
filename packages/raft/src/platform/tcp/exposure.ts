/**
 * Decides where a peer port may listen. Whoever reaches that port can overwrite all data, so beyond loopback it needs a secret,
 * mandatory TLS, or `insecure`. Every kind of member opens its port through the TCP transport, which applies this rule.
 */
import type { RaftError } from "../../runtime/api/errors.js";
import { invalid, shown } from "../../runtime/api/given-options.js";
import type { RaftNodeOptions } from "../../runtime/api/node-options.js";
import { PEER_AUTO_TLS_KEY } from "../../runtime/api/secret.js";
import type { Wording } from "../../runtime/api/structured-error.js";
import { isUnset, unsetOption } from "../../runtime/api/unset-security.js";
import { isLoopback } from "./address.js";

export class Exposure {
  /** Whether the port must not listen beyond loopback. */
  readonly isConfined: boolean;
  /** Whether the program has chosen the address to listen on. Remote peers may then reach loopback through a sidecar. */
  readonly isExplicit: boolean;
  readonly #unset: string | undefined;
  readonly #hasSecurity: boolean;

  constructor(options: Pick<RaftNodeOptions, "secret" | "tls" | "insecure" | "listenAddress">) {
    const { secret, tls, insecure } = options;
    const authenticates = tls === undefined ? secret !== undefined && secret !== PEER_AUTO_TLS_KEY : tls.optional !== true;
    this.#unset = ["secret", "tls"].find((option) => isUnset(options, option));
    this.#hasSecurity = (secret ?? tls) !== undefined;
    this.isConfined = this.#unset !== undefined || !(authenticates || insecure === true);
    this.isExplicit = options.listenAddress !== undefined;
  }

  /** Returns the reason not to listen on this IP address, or null. `address` is what the options call it. */
  objectionTo(ip: string, address: string): RaftError | null {
    const isAllowed = isLoopback(ip) ? this.#unset === undefined || !this.#hasSecurity : !this.isConfined;
    return isAllowed ? null : this.refusal(`the peer port would listen on ${shown(address)}, which is not a loopback address`);
  }

  /** The error for a confined port that other machines would have to reach. `cause` says why they would. */
  refusal(cause: string, otherRemedy: Wording = () => ""): RaftError {
    if (this.#unset !== undefined) return unsetOption(this.#unset);
    return invalid(
      (name) =>
        `${cause}. Anyone who reaches an unauthenticated peer port can read and overwrite all data: set ${name("secret")} (generate one with \`openssl rand -hex 32\`) or mandatory TLS with ${name("peerTls")}. On a trusted network, or to upgrade a running cluster that has neither, set ${name("insecure")}${otherRemedy(name)}`,
      { reason: "missingOption", option: "secret" },
    );
  }
}
