/**
 * The differential test of authentication: the same random administration and requests go to etcd 3.7 and to Quorate, from random
 * users with current, stale, forged and no tokens. Quorate must never allow what etcd denies, and must otherwise respond alike.
 */
import { existsSync } from "node:fs";
import { homedir } from "node:os";
import { join } from "node:path";
import { inspect, isDeepStrictEqual } from "node:util";
import { expect, onTestFinished, test } from "vitest";
import { RemoteChannel } from "../../src/client/index.js";
import { LocalChannel } from "../../src/embedded/local-channel.js";
import { Auth } from "../../src/protocol/gen/auth_pb.js";
import { Cluster } from "../../src/protocol/gen/cluster_pb.js";
import { KV } from "../../src/protocol/gen/kv_pb.js";
import { decode, encode, pathOf } from "../../src/protocol/rpc.js";
import type { QuorateServer } from "../../src/server/index.js";
import { etcdLauncher, QUORATE, SecuredCluster } from "../client/secured.js";
import { type Answer, ask, isDenial } from "./differential/auth-answers.js";
import { type Caller, type Comparison, DIFFERENCES } from "./differential/auth-differences.js";
import {
  type Asked,
  asked,
  authRequests,
  bytes,
  type Holder,
  LOCK_NAMES,
  ROLES,
  USERS,
  type World,
} from "./differential/auth-requests.js";
import { type Random, seeded } from "./differential/random.js";

const REQUESTS = Number(process.env["BESIDE_AUTH_REQUESTS"] ?? 1000);
const seed = Number(process.env["BESIDE_SEED"] ?? 1);
/** Older versions of etcd lack some checks. `npm run suite -- differential` builds this one. */
const ETCD = join(process.env["XDG_CACHE_HOME"] ?? join(homedir(), ".cache"), "quorate", "etcd-3.7.5");
const missing = !existsSync(ETCD);
if (missing) console.log("etcd 3.7.5 has not been built (npm run suite -- differential)");

const { method: auth } = Auth;
const MAX_KEPT_LOGINS = 40;

/** One user's tokens for the two servers. */
interface Login {
  readonly user: string;
  readonly theirs: string | undefined;
  readonly ours: string | undefined;
  state: Caller["token"];
}

const ANONYMOUS: Login = { user: "", theirs: undefined, ours: undefined, state: "none" };
const FORGED: Login = { user: "", theirs: "abcdefghijklmnop.1", ours: "abcdefghijklmnop.1", state: "forged" };

class Pair {
  readonly counts = new Map<string, number>();
  /** The outcomes that each method has had. */
  readonly outcomes = new Map<string, Set<"allowed" | "denied">>();
  sent = 0;
  isEnabled = false;
  #logins: Login[] = [];
  readonly #passwords = new Map<string, string>();
  readonly #tokens: Comparison["tokens"];
  readonly #etcd: RemoteChannel;
  readonly #quorate: RemoteChannel;
  /** Calls in the server's process need no token. */
  readonly #local: LocalChannel;
  readonly #node: QuorateServer["node"];
  readonly #peerUrls: readonly string[];

  constructor(tokens: Comparison["tokens"], etcd: SecuredCluster, quorate: SecuredCluster) {
    this.#tokens = tokens;
    this.#etcd = RemoteChannel.to(etcd.endpoints);
    this.#quorate = RemoteChannel.to(quorate.endpoints);
    this.#local = new LocalChannel(quorate.server(0).routes);
    this.#node = quorate.server(0).node;
    this.#peerUrls = [etcd, quorate].map(({ peerAddresses }) => `http://${peerAddresses[0]}`);
    onTestFinished(() => {
      for (const channel of [this.#etcd, this.#quorate, this.#local]) channel.close();
    });
  }

  async world(): Promise<World> {
    const holders = new Map<string, Holder>();
    let revision = 0;
    for (const name of LOCK_NAMES) {
      const { range } = KV.method;
      const request = encode(range.input, { key: bytes(`${name}/`), rangeEnd: bytes(`${name}0`), serializable: true });
      const { header, kvs } = decode(range.output, await this.#local.unary(pathOf(range), request, { timeoutMs: 60_000 }));
      for (const { key, createRevision: rev, lease } of kvs) holders.set(name, { key, rev, lease });
      revision = Number(header?.revision);
    }
    const roles = await this.#node.read((machine) => machine.auth.roles, { consistency: "stale" });
    return { revision, holders, roles };
  }

  /** Returns a current token of the user, or none if the user cannot log in. */
  async logIn(user: string): Promise<Login> {
    const usable = this.#logins.findLast((login) => login.user === user && login.state === "current");
    const password = this.#passwords.get(user);
    if (usable !== undefined || password === undefined || !this.isEnabled) return usable ?? ANONYMOUS;
    await this.send(asked(auth.authenticate, { name: user, password }), ANONYMOUS);
    return this.#logins.findLast((login) => login.user === user && login.state === "current") ?? ANONYMOUS;
  }

  anyCaller({ random, one }: Random): Promise<Login> | Login {
    const kind = random(20);
    if (kind < 13) return this.logIn(one(...USERS));
    if (kind < 15) return this.logIn("root");
    return kind < 18 ? one(FORGED, ...this.#logins) : one(ANONYMOUS, ANONYMOUS, FORGED);
  }

  async send(request: Asked, login: Login): Promise<void> {
    const [forEtcd = request, forQuorate = request] =
      request.method === Cluster.method.memberAdd
        ? this.#peerUrls.map((url) => ({ ...request, fields: { peerURLs: [url] } }))
        : [];
    const [theirs, ours] = await Promise.all([
      ask(this.#etcd, forEtcd, login.theirs),
      ask(this.#quorate, forQuorate, login.ours),
    ]);
    this.sent += 1;
    const comparison = { request, caller: { user: login.user, token: login.state }, tokens: this.#tokens, theirs, ours };
    const verdict = this.#judge(comparison);
    this.counts.set(verdict, (this.counts.get(verdict) ?? 0) + 1);
    const outcomes = this.outcomes.get(request.method.name) ?? new Set();
    if (this.isEnabled) this.outcomes.set(request.method.name, outcomes.add(isDenial(ours) ? "denied" : "allowed"));
    if (!("body" in theirs)) return;
    // Where Quorate is stricter, it must still end up with the same data.
    if ("error" in ours && request.verdictOnly !== true && request.method.methodKind === "unary")
      await ask(this.#local, request, undefined);
    this.#learn(request, theirs, ours);
  }

  #judge(comparison: Comparison): string {
    const { request, theirs, ours } = comparison;
    const fail = (problem: string): never => {
      const shown = { ...comparison, request: { [request.method.name]: request.fields }, enabled: this.isEnabled };
      throw new Error(
        `${problem} (BESIDE_SEED=${seed}, request ${this.sent}): ${inspect(shown, { depth: null, breakLength: 200 })}`,
      );
    };
    if (isDenial(theirs) && "body" in ours) return fail("Quorate allowed what etcd denied");
    const part = (answer: Answer): unknown =>
      request.verdictOnly === true && !isDenial(answer) ? "allowed" : "body" in answer ? answer.body : answer;
    if (isDeepStrictEqual(part(theirs), part(ours))) return isDenial(ours) ? "both denied" : "same response";
    return Object.entries(DIFFERENCES).find(([, applies]) => applies(comparison))?.[0] ?? fail("the responses differ");
  }

  /** Follows a request that etcd has executed. */
  #learn({ method, fields }: Asked, theirs: { readonly token?: string }, ours: Answer): void {
    const user = String(fields["name"]);
    if (method === auth.authenticate && "body" in ours) {
      const login: Login = { user, theirs: theirs.token, ours: ours.token, state: "current" };
      this.#logins = [...this.#logins.slice(-MAX_KEPT_LOGINS), login];
    }
    if (method.parent !== Auth || /Get|List|Status|Authenticate/.test(method.name)) return;
    if (method === auth.authEnable || method === auth.authDisable) this.isEnabled = method === auth.authEnable;
    const changesPassword = method === auth.userAdd || method === auth.userChangePassword || method === auth.userDelete;
    if (changesPassword && typeof fields["password"] === "string") this.#passwords.set(user, fields["password"]);
    else if (changesPassword) this.#passwords.delete(user);
    for (const login of this.#logins) {
      if (method === auth.authDisable || (changesPassword && login.user === user)) login.state = "revoked";
      else if (login.state === "current") login.state = "outdated";
    }
  }
}

/** Creates whatever is missing, and enables authentication. */
async function secure(pair: Pair): Promise<void> {
  for (const request of [
    ...["root", ...USERS].map((name) => asked(auth.userAdd, { name, password: "p1" })),
    ...["root", ...ROLES].map((name) => asked(auth.roleAdd, { name })),
    asked(auth.userGrantRole, { user: "root", role: "root" }),
    asked(auth.authEnable, {}),
  ])
    await pair.send(request, ANONYMOUS);
}

test.skipIf(missing).each(["simple", "jwt"] as const)(
  "with %s tokens, Quorate allows nothing that etcd denies, and responds as etcd does",
  async (tokens) => {
    const shape = { tokens, tokenTtlSeconds: 86_400, options: { autoCompaction: null } };
    const [etcd, quorate] = await Promise.all([
      SecuredCluster.start(etcdLauncher(ETCD), shape),
      SecuredCluster.start(QUORATE, shape),
    ]);
    const pair = new Pair(tokens, etcd, quorate);
    const dice = seeded(seed + tokens.length);
    const requests = authRequests(dice);
    await secure(pair);
    while (pair.sent < REQUESTS) {
      if (!pair.isEnabled && dice.random(10) === 0) await secure(pair);
      else if (dice.random(8) === 0) await pair.send(requests.adminChange(await pair.world()), await pair.logIn("root"));
      else await pair.send(requests.any(await pair.world()), await pair.anyCaller(dice));
    }
    console.log(`${tokens} tokens, BESIDE_SEED=${seed}, ${pair.sent} requests: ${inspect(Object.fromEntries(pair.counts))}`);
    // A generator that only produced refusals, or none, would prove nothing.
    for (const name of ["Range", "Put", "DeleteRange", "Txn", "Watch"]) expect(pair.outcomes.get(name)?.size, name).toBe(2);
  },
  Math.max(120_000, 50 * REQUESTS),
);
