/**
 * A client that takes a lock by etcd's recipe, writes to what the lock protects, and gives it up. Its lease may end at any time, and it may
 * learn nothing of what became of a request; then it asks again.
 *
 * Where leases end by time (`time`) it keeps its lease alive, and relies on it as long as the product's own clients would. It may also vanish, or
 * stand still for a while.
 */
import type { ClientOperation, SeededRandom } from "@quorate/raft/sim";
import type { LeaseRequest } from "../../src/protocol/index.js";
import type { CommandResult, KvMachine } from "../../src/store/index.js";
import type { GuardedResource } from "./guarded-resource.js";
import type { Holder, LeaseRules } from "./lease-rules.js";
import type { StoreModule } from "./store-module.js";
import { type Act, bytes, GUARDED, LOCK, type Truth } from "./truth.js";

const ORIGIN = { clusterId: 1n, memberId: 1n, raftTerm: 1 };
/** Longer than any run. */
const LONG_TTL = 60;

export interface LockTime {
  /** This client's clock. */
  readonly nowMs: () => number;
  readonly maxTtl: number;
  readonly rules: LeaseRules;
  readonly resource: GuardedResource;
  readonly complain: (text: string) => void;
}

type Done = Extract<CommandResult, { readonly ok: true }>;
type Operation = ClientOperation<{ readonly inner: KvMachine }>;

export class LockingClient implements Holder {
  private readonly store: StoreModule;
  private readonly truth: Truth;
  private readonly client: number;
  private readonly time: LockTime | null;
  private leases = 0;
  private lease = 0n;
  private ttl = LONG_TTL;
  /** By its own clock; null: it has not heard that its lease was granted. */
  private sureUntilMs: number | null = null;
  private renewAtMs = 0;
  private standsStillUntilMs = 0;
  /** An answer that is long on its way to the client. */
  private late: { readonly atMs: number; readonly lease: bigint; readonly read: () => void } | null = null;
  /** The revision at which it became a candidate; 0: it is none. */
  private token = 0;
  isHolder = false;
  private writes = 0;

  constructor(store: StoreModule, truth: Truth, client: number, time: LockTime | null = null) {
    this.store = store;
    this.truth = truth;
    this.client = client;
    this.time = time;
  }

  isSure(): boolean {
    return this.time !== null && this.sureUntilMs !== null && this.time.nowMs() < this.sureUntilMs;
  }

  next(random: SeededRandom): Operation {
    const first = this.time === null ? null : this.liveOn(random, this.time);
    if (first !== null) return first;
    if (this.lease === 0n) {
      this.leases += 1;
      this.lease = BigInt(1000 * (this.client + 1) + this.leases);
      if (this.time !== null) this.ttl = random.between(1, this.time.maxTtl);
    }
    const { store, truth, lease, token, time, ttl } = this;
    const isGranted = time === null ? truth.leases.has(lease) : this.sureUntilMs !== null;
    if (!isGranted && this.token === 0) {
      const command = store.encodeCommand("leaseGrant", store.encodeLeaseGrant({ id: lease, ttl }));
      return this.write({ act: "grant", lease, ttl }, command, this.relying(random));
    }
    const name = bytes(LOCK);
    const key = store.candidateKey(name, lease);
    const command = (request: ReturnType<StoreModule["txnRequest"]>): Uint8Array =>
      store.encodeCommand("txn", store.encodeTxnRequest(request));
    // Every other lease enters as the store's client does, and the rest as etcd's clients do.
    if (token === 0 && lease % 2n === 1n) {
      const entry = command(store.txnRequest({ success: store.entry(name, { key, value: new Uint8Array(0), lease }) }));
      return this.write({ act: "candidate", lease, rewrites: true }, entry, (result) => {
        const { header, response } = store.decodeTxnResponse(store.encodeResponseWithHeader(ORIGIN, result));
        const entered = store.enteredOf(name, response.responses, header.revision);
        this.token = entered.token;
        truth.checkToken(lease, this.token);
        if (entered.isFirst) this.hold();
      });
    }
    if (token === 0) {
      const candidacy = command(store.candidacy(key, new Uint8Array(0), lease));
      return this.write({ act: "candidate", lease }, candidacy, (result) => {
        const answer = store.decodeTxnResponse(store.encodeResponseWithHeader(ORIGIN, result));
        this.token = store.candidacyOf(answer).token;
        truth.checkToken(lease, this.token);
      });
    }
    if (!this.isHolder) return this.ask(name, key);
    this.writes += 1;
    if (time === null ? this.writes <= 3 && !random.chance(200) : !random.chance(100)) {
      if (time !== null) this.use(random, time);
      const compare = [store.wasCreatedAt(key, token)];
      const success = [store.putOp({ key: bytes(GUARDED), value: bytes(`${token}`) })];
      return this.write({ act: "guarded", lease, token }, command(store.txnRequest({ compare, success })));
    }
    this.begin();
    if (time !== null && random.chance(500))
      return this.write({ act: "revoke", lease }, store.encodeCommand("leaseRevoke", store.encodeLeaseIds([lease])));
    return this.write({ act: "withdraw", lease, token }, command(store.withdrawal(key, token)));
  }

  /** What comes before all else: its clock, its lease, and what may befall its process. */
  private liveOn(random: SeededRandom, time: LockTime): Operation | null {
    const now = time.nowMs();
    if (now < this.standsStillUntilMs || (this.late !== null && now < this.late.atMs)) return NOTHING;
    if (this.late?.lease === this.lease) this.late.read();
    this.late = null;
    if (this.sureUntilMs !== null && now >= this.sureUntilMs) this.begin();
    if (random.chance(3)) this.begin();
    if (random.chance(3)) {
      this.standsStillUntilMs = now + random.between(100, 4000);
      return NOTHING;
    }
    if (this.sureUntilMs === null || now < this.renewAtMs) return null;
    const { store, lease } = this;
    const command = store.encodeCommand("leaseRenew", store.encodeLeaseIds([lease]));
    return this.write({ act: "renew", lease }, command, this.relying(random));
  }

  /** Asks for time for its lease. What the answer gives counts as it does for the product's clients. */
  private relying(random: SeededRandom): ((result: Done) => void) | undefined {
    const { store, time, lease, ttl } = this;
    if (time === null) return undefined;
    const request: LeaseRequest<number> = new store.LeaseRequest(time.nowMs);
    request.sent();
    const read = (): void => {
      const { from, ms } = request.answered(ttl * 1000);
      this.sureUntilMs = Math.max(this.sureUntilMs ?? 0, from + ms);
      this.renewAtMs = time.nowMs() + (ttl * 1000) / 3;
      time.rules.holders.set(lease, this);
    };
    const isRenewal = this.sureUntilMs !== null;
    return ({ body }) => {
      if (isRenewal && store.decodeRenewedTtls(body)[0] === 0) return this.begin();
      if (random.chance(900)) return read();
      this.late = { atMs: time.nowMs() + random.between(1, ttl * 1000), lease, read };
    };
  }

  /** A holder whose signal has not fired asks the resource for something. At times that is long on its way. */
  private use(random: SeededRandom, { rules, resource }: LockTime): void {
    const { token, lease } = this;
    if (!this.isSure()) return;
    const delayMs = random.chance(300) ? random.between(1, 5000) : 0;
    resource.send({ token, lease, arrivesAtMs: rules.nowMs() + delayMs });
    resource.work(rules.nowMs());
  }

  /** With another lease. */
  private begin(): void {
    this.time?.rules.holders.delete(this.lease);
    this.lease = 0n;
    this.sureUntilMs = null;
    this.token = 0;
    this.isHolder = false;
    this.writes = 0;
  }

  /** Whose turn it is, by a linearizable read. */
  private ask(name: Uint8Array, key: Uint8Array): Operation {
    const { store, token } = this;
    let isAnswered = false;
    return {
      f: "turn",
      consistency: "linearizable",
      query: ({ inner }) => {
        const answer = inner.txnResponse(store.turnQuestion(name, key, token), ORIGIN);
        if ("code" in answer) return answer.message;
        const { is } = store.turnOf(store.decodeTxnResponse(answer), name, token);
        // The run looks at old states too, when it is over.
        const isNews = !isAnswered && this.token === token;
        isAnswered = true;
        if (isNews && is === "now") this.hold();
        if (isNews && is === "over") this.begin();
        return is;
      },
    };
  }

  private hold(): void {
    this.isHolder = true;
    if (this.time === null || !this.isSure()) return;
    for (const [lease, other] of this.time.rules.holders)
      if (other !== this && other.isHolder && other.isSure())
        this.time.complain(`leases ${lease} and ${this.lease} hold the lock, and both clients rely on it`);
  }

  private write(act: Act, command: Uint8Array, learn?: (result: Done) => void): Operation {
    const { store, lease } = this;
    return {
      f: act.act,
      command: this.truth.command(act, command),
      answer: (bytes) => {
        const result = store.decodeResult(bytes);
        const isNews = this.lease === lease;
        if (!result.ok) {
          // Its lease has ended.
          if (isNews && learn !== undefined) this.begin();
          return result.fault.message;
        }
        if (isNews) learn?.(result);
        return result.revision;
      },
    };
  }
}

const NOTHING: Operation = { f: "nothing", consistency: "stale", query: () => null };
