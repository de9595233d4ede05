/** Membership changes on nodes with real disks, sockets and clocks, in one process. */
import { mkdtemp, rm } from "node:fs/promises";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, test } from "vitest";
import { type MembershipProgress, openRaftNode, type RaftNode, type StateMachine } from "../../src/index.js";

/** Stores all commands, in order. */
class Journal implements StateMachine {
  lines: string[] = [];
  readonly #chunks: Uint8Array[] = [];

  apply(entries: Parameters<StateMachine["apply"]>[0]): Uint8Array[] {
    return entries.map(({ data }) => {
      this.lines.push(Buffer.from(data).toString());
      return new Uint8Array(0);
    });
  }

  snapshot(): Iterable<Uint8Array> {
    return [Buffer.from(JSON.stringify(this.lines))];
  }

  restore(chunk: Uint8Array, last: boolean): void {
    this.#chunks.push(chunk);
    if (last) this.lines = JSON.parse(Buffer.concat(this.#chunks).toString()) as string[];
  }
}

async function freeAddresses(count: number): Promise<string[]> {
  const servers = await Promise.all(
    Array.from({ length: count }, async () => {
      const server = createServer();
      await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
      return server;
    }),
  );
  return Promise.all(
    servers.map(async (server) => {
      const address = server.address();
      await new Promise((resolve) => server.close(resolve));
      return `127.0.0.1:${typeof address === "object" && address !== null ? address.port : 0}`;
    }),
  );
}

let folder: string;
let addresses: ReadonlyMap<string, string>;
const open = new Map<string, RaftNode<Journal>>();
const INITIAL_MEMBERS = ["a", "b", "c"] as const;

beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), "quorate-members-"));
  const names = ["a", "b", "c", "d", "e", "f"];
  const free = await freeAddresses(names.length);
  addresses = new Map(names.map((name, index) => [name, free[index] ?? ""]));
});

afterEach(async () => {
  await Promise.all([...open.values()].map((node) => node.close()));
  open.clear();
  await rm(folder, { recursive: true, force: true });
});

const addressOf = (name: string): string => addresses.get(name) ?? "";

async function start(
  name: string,
  options: { readonly join?: boolean; readonly directory?: string; readonly address?: string } = {},
): Promise<RaftNode<Journal>> {
  const node = await openRaftNode<Journal>({
    id: name,
    cluster: INITIAL_MEMBERS.map((member) => ({ name: member, address: addressOf(member) })),
    address: options.address ?? addressOf(name),
    directory: join(folder, options.directory ?? name),
    stateMachine: () => new Journal(),
    snapshotLogEntries: 20,
    trailingEntries: 5,
    ...(options.join !== undefined && { join: options.join }),
  });
  open.set(name, node);
  return node;
}

async function until(what: string, isSo: () => boolean): Promise<void> {
  const deadline = Date.now() + 20_000;
  while (!isSo()) {
    if (Date.now() > deadline) {
      const states = [...open].map(([name, node]) => `${name}: ${JSON.stringify(node.status())}`);
      throw new Error(`never came: ${what}\n${states.join("\n")}`);
    }
    await new Promise((resolve) => setTimeout(resolve, 10));
  }
}

async function write(node: RaftNode<Journal>, ...lines: string[]): Promise<void> {
  for (const line of lines) await node.propose(Buffer.from(line));
}

function get(name: string): RaftNode<Journal> {
  const node = open.get(name);
  if (node === undefined) throw new Error(`${name} is not open`);
  return node;
}

test("all three initial members are replaced in one change without data loss", async () => {
  for (const name of INITIAL_MEMBERS) await start(name);
  const lines = Array.from({ length: 60 }, (_, index) => `line ${index}`);
  await write(get("b"), ...lines);
  for (const name of ["d", "e", "f"]) await start(name);
  expect(get("d").status()).toMatchObject({ state: "joining", voters: [], members: [] });

  const seen: MembershipProgress[] = [];
  await get("c").membership.replace(
    { remove: [...INITIAL_MEMBERS], add: ["d", "e", "f"].map((name) => ({ name, address: addressOf(name) })) },
    { onProgress: (progress) => seen.push(progress) },
  );
  await until("the initial members know that they were removed", () =>
    INITIAL_MEMBERS.every((name) => get(name).status().state === "removed"),
  );
  for (const name of INITIAL_MEMBERS) {
    await expect(get(name).propose(Buffer.from("x"))).rejects.toMatchObject({ code: "removed", outcome: "not-executed" });
    await get(name).close();
    open.delete(name);
  }
  await write(get("e"), "after");
  for (const name of ["d", "e", "f"]) expect(await get(name).read(({ lines: all }) => [...all])).toEqual([...lines, "after"]);
  expect(get("f").status()).toMatchObject({
    state: "running",
    voters: ["d", "e", "f"],
    configuration: { joint: false, committed: true, staged: null },
  });
  expect(seen.some(({ waitingFor }) => waitingFor.length > 0) || seen.some(({ catchingUp }) => catchingUp.length > 0)).toBe(true);

  // They find each other again without any initial member.
  for (const name of ["d", "e", "f"]) await get(name).close();
  for (const name of ["d", "e", "f"]) await start(name);
  await write(get("d"), "again");
  expect(await get("f").read(({ lines: all }) => all.at(-1))).toBe("again");
}, 60_000);

test("a member can be added by address before it runs, and the change can be canceled", async () => {
  for (const name of INITIAL_MEMBERS) await start(name);
  await write(get("a"), "one");
  const added = get("a").membership.add({ address: addressOf("d") });
  await until("it is waited for", () => get("a").status().configuration.staged !== null);
  expect(get("a").status().configuration.staged).toEqual({ promote: [addressOf("d")], remove: [], demote: [] });
  await expect(get("b").membership.remove("c")).rejects.toMatchObject({ code: "changePending", outcome: "not-executed" });
  await start("d");
  await added;
  expect(get("a").status().voters).toEqual(["a", "b", "c", "d"]);
  expect(await get("d").read(({ lines }) => lines.length)).toBe(1);

  // Accepted and not completed, because the member has not been heard from.
  const first = await get("c").membership.add({ name: "f", address: addressOf("f") }, { waitFor: "committed" });
  expect(get("c").status().configuration).toMatchObject({
    index: first.configurationIndex,
    committed: true,
    staged: { promote: ["f"] },
  });
  await get("a").membership.cancel();
  await get("a").membership.remove("f");

  const never = get("b")
    .membership.add({ name: "e", address: addressOf("e") })
    .catch((error: unknown) => error);
  await until("it is waited for", () => get("a").status().configuration.staged !== null);
  await until("that is committed", () => get("a").status().configuration.committed);
  await get("c").membership.cancel();
  expect(await never).toMatchObject({ code: "changeCancelled", outcome: "not-executed" });
  expect(get("c").status()).toMatchObject({ voters: ["a", "b", "c", "d"], learners: ["e"] });
  await get("c").membership.remove("e");
  expect(get("c").status().learners).toEqual([]);
}, 60_000);

test("a node that lost its disk is removed and added again under its old name", async () => {
  for (const name of INITIAL_MEMBERS) await start(name);
  await write(get("a"), "one");
  await get("c").close();
  await rm(join(folder, "c"), { recursive: true });
  const events = get("a").events();
  await start("c", { join: true });
  for await (const event of events) if (event.type === "peerConnected" && event.name === "c") break;
  // It has the name of a member, but is not one.
  expect(get("a").status().peers).toContainEqual(expect.objectContaining({ name: "c", connected: false }));
  expect(get("c").status()).toMatchObject({ state: "joining", commitIndex: 0 });
  await expect(get("a").membership.add({ name: "c", address: addressOf("c") })).rejects.toMatchObject({ code: "alreadyMember" });
  await get("a").membership.remove("c");
  await get("b").membership.add({ name: "c", address: addressOf("c") });
  expect(await get("c").read(({ lines }) => [...lines])).toEqual(["one"]);
  expect(get("c").status()).toMatchObject({ state: "running", voters: ["a", "b", "c"] });
  // It is a member like any other, and starts again without the join option.
  await get("c").close();
  await start("c");
  await write(get("c"), "two");
}, 60_000);

test("a member that was down while it was removed learns of it when it comes back", async () => {
  for (const name of INITIAL_MEMBERS) await start(name);
  await write(get("a"), "one");
  await get("c").close();
  await get("a").membership.remove("c");
  // The leader has given up telling it.
  await start("c");
  await until("it knows", () => get("c").status().state === "removed");
  expect(get("c").status().failure).toMatch(/^this member was removed from the cluster/);
  await write(get("b"), "two");
}, 60_000);

test("a member that was down while another member moved reaches it at the new address", async () => {
  for (const name of INITIAL_MEMBERS) await start(name);
  await write(get("a"), "one");
  await get("c").close();
  await get("b").membership.readdress("a", addressOf("d"));
  await get("a").close();
  await start("a", { address: addressOf("d") });
  await write(get("a"), "two");
  // Of the running members, only one has the address that the other knows.
  await get("b").close();
  open.delete("b");
  await start("c");
  await write(get("c"), "three");
  expect(await get("a").read(({ lines }) => [...lines])).toEqual(["one", "two", "three"]);
}, 60_000);

test("a member that responds at the address of a new member does not block others", async () => {
  for (const name of INITIAL_MEMBERS) await start(name);
  await write(get("a"), "one");
  await expect(get("a").membership.add({ address: addressOf("b") })).rejects.toMatchObject({ code: "addressTaken" });
  // The same address under another name.
  const alias = addressOf("b").replace("127.0.0.1", "localhost");
  const wrong = get("a")
    .membership.add({ address: alias })
    .catch((error: unknown) => error);
  await until("it is waited for", () => get("a").status().configuration.staged !== null);
  await until("that is committed", () => get("a").status().configuration.committed);
  await get("a").membership.cancel();
  expect(await wrong).toMatchObject({ code: "changeCancelled" });
  await start("d");
  await get("a").membership.add({ name: "d", address: addressOf("d") });
  expect(get("a").status()).toMatchObject({ voters: ["a", "b", "c", "d"], learners: [alias] });
}, 60_000);

test("an invalid request gets an error that names the field", async () => {
  await start("a");
  const { membership } = get("a");
  await expect(membership.add({ address: "nowhere" })).rejects.toMatchObject({ code: "invalidArgument" });
  await expect(membership.remove("a", { timeoutMs: -1 })).rejects.toMatchObject({ code: "invalidArgument" });
  await expect(membership.remove("a", { expectedIndex: -1 })).rejects.toThrow(/expectedIndex is -1/);
  await expect(membership.add({ address: "h:1", incarnation: "xyz" })).rejects.toThrow(/must be 16 hexadecimal digits/);
  // Not bootstrapped yet.
  await expect(membership.remove("b")).rejects.toMatchObject({ code: "notLeader", outcome: "not-executed" });
});
