/** The reservation service in three processes, under load, through leader kills, a rollback and a deploy with a migration. */
import { readFileSync, renameSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { type NodeStatus, RaftError } from "@quorate/raft";
import {
  type Child,
  type InitialMembers,
  onLoopback,
  ProcessCluster,
  Processes,
  pause,
  portOf,
  until,
} from "@quorate/test-support";
import { expect, onTestFinished, test } from "vitest";
import { describeError } from "../seats/errors.js";

const EXAMPLE = fileURLToPath(new URL("../dist/seats", import.meta.url));
/** In the upgrade suite, the service's first release runs on an older Quorate. */
const OLD_EXAMPLES = process.env["OLD_PROGRAM"]?.replace(/packages.quorate.dist.*/, "examples");
const OLD_SERVER = OLD_EXAMPLES === undefined ? null : join(OLD_EXAMPLES, "dist/seats/server.js");
const NAMES = ["a", "b", "c"];
const SEATS = 1500;
/** The load stays within a window of seats that moves with the test's progress, so that customers compete and seats never run out. */
const SEATS_PER_STEP = 60;
const BOOKINGS_PER_STEP = 15;

type Seat = { id: string; status: string; customer?: string };

class Service extends ProcessCluster {
  readonly #server = join(this.processes.withBundles(EXAMPLE), "server.js");
  /** Null once every member has run this Quorate, because the cluster then refuses the older one. */
  oldServer = OLD_SERVER;

  constructor(members: InitialMembers) {
    super(new Processes(), members);
    onTestFinished(() => this.processes.endAll());
  }

  async start(name: string, release: string, environment: Record<string, string> = {}): Promise<Child> {
    const portsOf = (kind: "peer" | "client"): string => NAMES.map((each) => portOf(this.addresses(each)[kind])).join();
    const ports = { PEER_PORTS: portsOf("peer"), HTTP_PORTS: portsOf("client") };
    const settings = { DATA: this.folder, SEATS: String(SEATS), HOLD_MS: "1500", ...ports, ...environment };
    const server = (release === "1" ? this.oldServer : null) ?? this.#server;
    const child = this.spawn(name, [process.execPath, server, name, release], settings);
    await child.waitForLine((line) => line.includes("runs release"), "that it listens");
    return child;
  }

  /** Throws unless the process exits as the signal should make it. */
  async end(name: string, signal: NodeJS.Signals): Promise<void> {
    const code = await this.kill(name, signal);
    if (code !== (signal === "SIGKILL" ? null : 0)) throw new Error(`${name} exited with ${code}: ${this.member(name).errors}`);
  }

  url(name: string, path: string): string {
    return `http://${this.endpoint(name)}${path}`;
  }

  /** The status is 0 if the process is down. */
  async call(name: string, method: string, path: string): Promise<{ status: number; text: string }> {
    try {
      const response = await fetch(this.url(name, path), { method });
      return { status: response.status, text: await response.text() };
    } catch {
      return { status: 0, text: "" };
    }
  }

  /** Retries while the service is unavailable. */
  async settled(name: string, method: string, path: string): Promise<{ status: number; text: string }> {
    let response = { status: 0, text: "" };
    const isSettled = async (): Promise<boolean> => {
      response = await this.call(name, method, path);
      return ![0, 503, 504].includes(response.status);
    };
    await until(isSettled, () => `${name} to serve ${path}: ${response.text}`);
    return response;
  }

  async get<Result>(name: string, path: string): Promise<Result> {
    return JSON.parse((await this.settled(name, "GET", path)).text) as Result;
  }

  statuses(): Promise<NodeStatus[]> {
    return Promise.all(NAMES.map((name) => this.get<NodeStatus>(name, "/status")));
  }
}

/** Customers who hold seats on random members, and book two of three holds. */
class Load {
  readonly sales: { id: string; customer: string }[] = [];
  readonly bugs: string[] = [];
  readonly #service: Service;
  readonly #running: Promise<void>[];
  #step = 0;
  #attempts = 0;
  #isStopped = false;

  constructor(service: Service) {
    this.#service = service;
    this.#running = Array.from({ length: 6 }, () => this.#run());
    onTestFinished(() => this.stop());
  }

  async #run(): Promise<void> {
    while (!this.#isStopped) {
      const attempt = ++this.#attempts;
      const [id, customer] = [`S${1 + this.#step * SEATS_PER_STEP + ((attempt * 7) % SEATS_PER_STEP)}`, `customer${attempt}`];
      const hold = await this.#post(attempt, `/hold?id=${id}&customer=${customer}`);
      if (hold.status !== 200 || attempt % 9 < 3) await pause(20);
      else if ((await this.#post(attempt + 1, `/book?id=${id}&code=${JSON.parse(hold.text)}`)).status === 200)
        this.sales.push({ id, customer });
    }
  }

  async #post(turn: number, path: string): Promise<{ status: number; text: string }> {
    const response = await this.#service.call(NAMES[turn % 3] as string, "POST", path);
    if (response.status === 500) this.bugs.push(response.text);
    return response;
  }

  /** Moves on to fresh seats, and returns while bookings are still in flight. */
  async advance(): Promise<void> {
    this.#step += 1;
    const wanted = this.sales.length + BOOKINGS_PER_STEP;
    await until(
      () => this.sales.length >= wanted,
      () => `bookings in step ${this.#step}`,
    );
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.#running);
  }
}

/** Follows a member's live seat map, and returns a function that gives the latest one. */
async function followMap(url: string): Promise<() => unknown> {
  const { body } = await fetch(url);
  let latest: unknown = null;
  const read = async (): Promise<void> => {
    let text = "";
    for await (const chunk of (body as ReadableStream).pipeThrough(new TextDecoderStream())) {
      const events = (text + chunk).split("\n\n");
      text = events.pop() ?? "";
      for (const event of events) latest = JSON.parse(event.slice("data: ".length));
    }
  };
  // The stream breaks when the test ends the process.
  read().catch(() => undefined);
  return () => latest;
}

test("no seat is sold twice, no e-mail is lost, and all members agree", { timeout: 300_000 }, async () => {
  const service = new Service(await onLoopback(NAMES));
  await Promise.all(NAMES.map((name) => service.start(name, "1")));
  const load = new Load(service);
  const deploy = async (release: string, environment: Record<string, string> = {}, names = NAMES): Promise<void> => {
    for (const name of names) {
      await load.advance();
      await service.end(name, "SIGTERM");
      await service.start(name, release, environment);
      await service.get(name, "/seats");
    }
  };
  const killLeader = async (release: string): Promise<void> => {
    let leader: string | undefined;
    await expect.poll(async () => (leader = (await service.statuses())[0]?.leader?.name), { timeout: 60_000 }).toBeDefined();
    await load.advance();
    await service.end(leader as string, "SIGKILL");
    await load.advance();
    await service.start(leader as string, release);
  };
  const stateVersions = async (): Promise<unknown[]> => (await service.statuses()).map(({ machine }) => machine?.stateVersion);

  await killLeader("1");
  if (OLD_SERVER !== null) {
    await deploy("2", { HOLD_MIGRATION: "1" }, ["a", "b"]);
    await deploy("1", {}, ["a", "b"]);
  }
  await deploy("2", { HOLD_MIGRATION: "1" });
  service.oldServer = null;
  expect(await service.settled("a", "POST", "/waitlist?customer=bob")).toEqual({
    status: 409,
    text: "the waitlist is not open yet\n",
  });
  await deploy("1");
  expect(await stateVersions()).toEqual([1, 1, 1]);
  await killLeader("1");
  await deploy("2");
  await expect.poll(stateVersions, { timeout: 60_000 }).toEqual([2, 2, 2]);
  await killLeader("2");
  await service.get("b", "/seats");
  const liveMap = await followMap(service.url("b", "/map"));
  await load.advance();
  await load.stop();

  expect(await service.settled("a", "POST", "/waitlist?customer=bob")).toEqual({ status: 200, text: "1\n" });
  const holds = await Promise.all(
    [0, 1, 2].map((back) => service.settled("c", "POST", `/hold?id=S${SEATS - back}&customer=eve`)),
  );
  expect(holds.map(({ text }) => text)).toContain("a customer may have at most 2 seats\n");
  const pending = async (): Promise<unknown[]> =>
    (await service.statuses()).map(({ machine }) => [machine?.timers, machine?.events]);
  await expect.poll(pending, { timeout: 60_000 }).toEqual(NAMES.map(() => [0, 0]));

  const [seats = [], ...others] = await Promise.all(NAMES.map((name) => service.get<Seat[]>(name, "/seats")));
  expect(others).toEqual([seats, seats]);
  expect(load.bugs).toEqual([]);
  expect(seats.filter(({ status }) => status === "held")).toEqual([]);
  const owners = new Map(seats.filter(({ status }) => status === "booked").map(({ id, customer }) => [id, customer]));
  expect(load.sales.filter(({ id, customer }) => owners.get(id) !== customer)).toEqual([]);
  // An e-mail may be sent twice, but then with the same key and contents.
  const lines = new Set(readFileSync(join(service.folder, "mail.jsonl"), "utf8").trimEnd().split("\n"));
  const mails = Array.from(lines, (line) => JSON.parse(line) as { key: string; id: string; customer: string });
  expect(new Map(mails.map(({ id, customer }) => [id, customer]))).toEqual(owners);
  expect([mails.length, new Set(mails.map(({ key }) => key)).size]).toEqual([owners.size, owners.size]);
  await expect.poll(liveMap, { timeout: 60_000 }).toEqual(seats.map(({ id, status }) => [id, status]));
});

test("a member reports its readiness and metrics, and exits with 1 when its node fails", async () => {
  const service = new Service(await onLoopback(NAMES));
  const a = await service.start("a", "2");
  expect((await service.call("a", "GET", "/ready")).status).toBe(503);
  await Promise.all(["b", "c"].map((name) => service.start(name, "2")));
  expect(await service.settled("a", "GET", "/ready")).toEqual({ status: 200, text: "ready\n" });
  expect((await service.call("a", "GET", "/metrics")).text).toContain('quorate_raft_up{member="a"} 1');
  expect(await service.call("a", "POST", "/hold?id=S1")).toEqual({
    status: 400,
    text: "customer must have 1 to 100 characters\n",
  });

  await followMap(service.url("a", "/map"));
  renameSync(join(service.folder, "a"), join(service.folder, "moved"));
  expect((await a.ended).code).toBe(1);
});

test("a shutdown waits for the requests in progress", async () => {
  const service = new Service(await onLoopback(NAMES));
  // Without the other members, the command waits until its timeout.
  await service.start("a", "2");
  const pending = fetch(service.url("a", "/hold?id=S1&customer=ada"), { method: "POST" });
  const hasArrived = async () =>
    /(pending_proposals\{.*|"not-executed")\} 1/.test((await service.call("a", "GET", "/metrics")).text);
  await until(hasArrived, () => "the request to arrive");
  await service.end("a", "SIGTERM");
  const { status, headers } = await pending;
  expect([status, headers.get("retry-after")]).toEqual([503, "1"]);
});

test.each([
  [503, new RaftError("overloaded", "secret", { outcome: "not-executed", retry: "now" })],
  [503, new RaftError("failed", "secret", { outcome: "not-executed", retry: "never" })],
  [504, new RaftError("timeout", "secret", { outcome: "unknown", retry: "now" })],
  [500, new RaftError("tooLarge", "secret", { outcome: "not-executed", retry: "never" })],
  [500, new TypeError("secret")],
])("an error becomes status %i, without its message", (status, error) => {
  expect(describeError(error)).toEqual({ status, text: expect.not.stringContaining("secret") });
});
