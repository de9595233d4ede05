/** `quorate member` against real servers in this process, and against mock servers that produce rare failures. */
import { mkdtempSync, rmSync } from "node:fs";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { freePorts, until } from "@quorate/test-support";
import { afterEach, describe, expect, it } from "vitest";
import { memberCommand } from "../../src/cli/member/member.js";
import { renderMembers, renderProgress, stageOf } from "../../src/cli/member/view.js";
import type { ChangeProgress, MembersView, WantedMemberChange } from "../../src/server/http/members/protocol.js";
import { openServer } from "../../src/server/index.js";
import { openGrowable } from "../server/single.js";

const ends: (() => Promise<unknown> | undefined)[] = [];
afterEach(async () => {
  for (const end of ends.splice(0).reverse()) await end();
});

interface Run {
  readonly lines: string[];
  readonly drawn: string[];
  readonly code: Promise<number>;
}

function run(endpoints: readonly string[], change: WantedMemberChange | null, timeoutMs = 30_000, terminal = false): Run {
  const lines: string[] = [];
  const drawn: string[] = [];
  const code = memberCommand(
    { endpoints, timeoutMs, change },
    {
      print: (line) => lines.push(line),
      redraw: terminal ? (line) => drawn.push(line) : null,
      nowMs: () => performance.now(),
    },
  );
  // The test may await this promise after it has been rejected, which must not count as an unhandled rejection.
  code.catch(() => {});
  return { lines, drawn, code };
}

async function real() {
  const single = await openGrowable({ electionTimeoutMs: 2000 });
  ends.push(() => single.close());
  // A new leader rejects membership changes until its first commit, and not every caller retries.
  await single.server.node.read(() => null);
  const folder = mkdtempSync(join(tmpdir(), "quorate-member-"));
  ends.push(async () => rmSync(folder, { recursive: true, force: true }));
  const [peer = 0, client = 0] = await freePorts(2);
  const startB = async (name = "b") => {
    const server = await openServer({
      name,
      cluster: single.cluster,
      join: true,
      peerAddress: `127.0.0.1:${peer}`,
      directory: join(folder, name),
      listenClient: `127.0.0.1:${client}`,
      segmentBytes: 1024 * 1024,
      electionTimeoutMs: 2000,
      heartbeatIntervalMs: 20,
    });
    ends.push(() => server.close());
    return server;
  };
  return {
    single,
    endpoint: `127.0.0.1:${single.port}`,
    addressB: `127.0.0.1:${peer}`,
    endpointB: `127.0.0.1:${client}`,
    startB,
  };
}

describe("quorate member, with real nodes", () => {
  it("add reports progress until the new member votes, and remove works through the remaining member", async () => {
    const { single, endpoint, addressB, endpointB, startB } = await real();
    const adding = run([endpoint], { kind: "add", members: [{ address: addressB }], learner: false });
    await until(
      () => adding.lines.length > 0,
      () => "a line of progress",
    );
    expect(adding.lines).toEqual([`waiting for ${addressB} to start (quorate serve --join)`]);
    const listed = run([endpoint], null);
    expect(await listed.code).toBe(0);
    expect(listed.lines.find((line) => line.startsWith("-"))).toContain("not started, becomes a voter");
    expect(listed.lines.at(-1)).toBe(
      "a change is in progress: wait for it with quorate member wait, or cancel it with quorate member cancel",
    );

    const b = await startB();
    expect(await adding.code).toBe(0);
    expect(adding.lines.at(-1)).toMatch(/^done \(configuration \d+\): voters a, b$/);
    await until(
      () => single.server.node.status().voters.length === 2 && b.node.status().voters.length === 2,
      () => "both to know it",
    );

    // A command that is sent to b ends up querying a, because only the leader knows the replication progress.
    await until(
      () => b.node.status().commitIndex === single.server.node.status().commitIndex,
      () => "b to have caught up",
    );
    const later = run([endpointB], null);
    await later.code;
    expect(later.lines[0]).toMatch(/^NAME +ID +ROLE +PEERS AT +CLIENTS AT +LOG$/);
    expect(later.lines.slice(1)).toEqual([
      expect.stringMatching(/^a +[0-9a-f]+ +leader +127\.0\.0\.1:\d+ +http:\/\/127\.0\.0\.1:\d+ +\d+ of \d+$/),
      expect.stringMatching(/^b +[0-9a-f]+ +voter +127\.0\.0\.1:\d+ .* \d+ of \d+$/),
    ]);

    // The leader handles its own removal, and the command still reports the result.
    const removing = run([endpoint, endpointB], { kind: "remove", names: ["a"] });
    expect(await removing.code).toBe(0);
    expect(removing.lines.at(-1)).toMatch(/^done \(configuration \d+\): voters b$/);
    expect(await single.server.failed).toMatch(/^this member was removed/);
  });

  it("a temporarily rejected change is retried until the timeout", async () => {
    const { endpoint, addressB, single } = await real();
    const { membership } = single.server.node;
    await membership.add({ address: "127.0.0.1:2" }, { learner: true, waitFor: "committed" });
    await membership.add({ address: addressB }, { waitFor: "committed" });
    const late = run([endpoint], { kind: "add", members: [{ address: "127.0.0.1:1" }], learner: true }, 2000);
    await expect(late.code).rejects.toThrow(
      "timed out after 2000 ms: another membership change is in progress: wait for it (quorate member wait) or cancel it (quorate member cancel)",
    );
    const patient = run([endpoint], { kind: "remove", names: ["127.0.0.1:2"] });
    await until(
      () => patient.lines.some((line) => line.startsWith("not yet: another membership change")),
      () => "the first refusal",
    );
    const cancelling = run([endpoint], { kind: "cancel" });
    expect(await cancelling.code).toBe(0);
    expect(cancelling.lines.at(-1)).toMatch(/^done /);
    expect(await patient.code).toBe(0);
    expect(single.server.node.status().members).toHaveLength(1);
  });

  it("cancel removes a member that has not started", async () => {
    const { endpoint, addressB, single } = await real();
    await single.server.node.membership.add({ address: addressB }, { waitFor: "committed" });
    const cancelling = run([endpoint], { kind: "cancel" });
    expect(await cancelling.code).toBe(0);
    expect(cancelling.lines).toEqual([expect.stringMatching(/^done \(configuration \d+\): voters a$/)]);
    expect(single.server.node.status().members).toHaveLength(1);
  });

  it.each([
    [{ kind: "cancel" }, "no membership change is in progress, so there is nothing to cancel"],
    [{ kind: "remove", names: ["x"] }, "x is not a member: run quorate member list to see the members"],
    [{ kind: "promote", names: ["x", "y"] }, "x, y are not members: run quorate member list to see the members"],
    [{ kind: "remove", names: ["a", "y"] }, "y is not a member: run quorate member list to see the members"],
    [{ kind: "promote", names: ["a"] }, "a is already a voter"],
    [{ kind: "remove", names: ["a"] }, "the change would leave no voter"],
    [{ kind: "remove", names: [] }, "the change would have no effect"],
    [
      { kind: "add", members: [{ address: "nowhere" }], learner: true },
      /^address of the new member is "nowhere": write it as host:port/,
    ],
  ] as const)("%j is refused", async (change, sentence) => {
    const { endpoint } = await real();
    await expect(run([endpoint], change as unknown as WantedMemberChange).code).rejects.toThrow(sentence);
  });

  it("a member that the quorum needs cannot be removed while others are down", async () => {
    const { single, endpoint, addressB, startB } = await real();
    const b = await startB();
    await single.server.node.membership.add({ address: addressB });
    await single.server.node.membership.add({ name: "c", address: "127.0.0.1:1" }, { learner: true });
    await b.close();
    await until(
      () => single.server.node.status().peers.every(({ connected }) => !connected),
      () => "b to be missed",
    );
    await expect(run([endpoint], { kind: "remove", names: ["a"] }).code).rejects.toThrow(
      /^a can't leave now: a quorum of the remaining voters \(b\) is 1, but a is connected to none: start the others/,
    );
  });

  it("malformed HTTP requests are rejected", async () => {
    const { endpoint } = await real();
    const ask = async (path: string, init: RequestInit = {}): Promise<string> => {
      const response = await fetch(`http://${endpoint}/quorate/v1/members${path}`, {
        ...init,
        headers: { "content-type": "application/json" },
      });
      return `${response.status} ${(await response.text()).trim()}`;
    };
    expect(await ask("", { method: "POST", body: "x" })).toBe("405 /quorate/v1/members takes GET, not POST");
    expect(await ask("/change")).toBe("405 /quorate/v1/members/change takes POST, not GET");
    expect(await ask("/change", { method: "POST", body: "x" })).toBe("400 the request is not JSON");
    expect(await ask("/change", { method: "POST", body: `{"change":{"kind":"grow"},"timeoutMs":1}` })).toMatch(
      /^400 invalid request: /,
    );
    expect(await ask("/change", { method: "POST", body: "x".repeat(65_537) })).toMatch(/^413 /);
    expect(await ask("/other")).toMatch(/^404 /);
  });
});

// ---- Mock nodes ----

const VIEW: MembersView = {
  clusterId: "00000000000000ff",
  answeredBy: "a",
  state: "running",
  leader: { name: "a", clientUrls: [] },
  lastLogIndex: 1234,
  members: [
    {
      name: "a",
      id: "1",
      address: "h:1",
      clientUrls: ["http://h:2"],
      started: true,
      voter: true,
      leader: true,
      connected: true,
      matchIndex: 1234,
    },
    {
      name: "b",
      id: "2",
      address: "h:3",
      clientUrls: [],
      started: true,
      voter: false,
      leader: false,
      connected: false,
      matchIndex: 7,
    },
  ],
  configuration: { index: 9, committed: true, joint: false, staged: null },
};
const WITHOUT_B: MembersView = { ...VIEW, members: VIEW.members.slice(0, 1) };

async function mockNode(
  list: (response: ServerResponse) => void,
  change: (body: string, response: ServerResponse) => void,
): Promise<string> {
  const server = createServer((request: IncomingMessage, response: ServerResponse) => {
    let body = "";
    request.on("data", (chunk: Buffer) => {
      body += chunk.toString();
    });
    request.on("end", () => (request.method === "GET" ? list(response) : change(body, response)));
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  ends.push(() => new Promise((resolve) => server.close(resolve)));
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

const REMOVE_B: WantedMemberChange = { kind: "remove", names: ["b"] };

describe("quorate member, with nodes that fail during a change", () => {
  it("after losing the connection, checks the membership instead of submitting the change twice", async () => {
    let asked = 0;
    let views = 0;
    const endpoint = await mockNode(
      (response) => {
        views += 1;
        response.end(JSON.stringify(views === 1 ? VIEW : WITHOUT_B));
      },
      (_body, response) => {
        asked += 1;
        response.destroy();
      },
    );
    const { code, lines } = run([endpoint], REMOVE_B);
    expect(await code).toBe(0);
    expect(asked).toBe(1);
    expect(lines).toEqual([expect.stringMatching(/^not yet: the connection was /), "done (configuration 9): voters a"]);
  });

  it("after an unknown outcome, waits for the change in progress instead of submitting it again", async () => {
    const bodies: unknown[] = [];
    const underWay: MembersView = { ...VIEW, configuration: { ...VIEW.configuration, joint: true } };
    const endpoint = await mockNode(
      (response) => response.end(JSON.stringify(bodies.length === 0 ? VIEW : bodies.length === 1 ? underWay : WITHOUT_B)),
      (body, response) => {
        bodies.push((JSON.parse(body) as { readonly change: unknown }).change);
        if (bodies.length > 1) response.end(`${JSON.stringify({ done: { configurationIndex: 9 } })}\n`);
        else
          response.end(
            `${JSON.stringify({ error: { code: "leadershipLost", message: "the leader was lost", outcome: "unknown", retry: "now" } })}\n`,
          );
      },
    );
    const { code, drawn } = run([endpoint], REMOVE_B, 30_000, true);
    expect(await code).toBe(0);
    expect(bodies).toEqual([REMOVE_B, { kind: "wait" }]);
    expect(drawn).toEqual(["not yet: the leader was lost", ""]);
  });

  it("a final request that times out does not hide why the change failed", async () => {
    let isAsked = false;
    const endpoint = await mockNode(
      (response) => {
        if (!isAsked) response.end(JSON.stringify(VIEW));
      },
      (_body, response) => {
        isAsked = true;
        const error = { code: "notReady", message: "b is not ready", outcome: "not-executed", retry: "now" };
        response.end(`${JSON.stringify({ error })}\n`);
      },
    );
    await expect(run([endpoint], REMOVE_B, 2000).code).rejects.toThrow("timed out after 2000 ms: b is not ready");
  });

  it("--json prints only the final membership, without progress", async () => {
    let asked = false;
    const endpoint = await mockNode(
      (response) => response.end(JSON.stringify(asked ? WITHOUT_B : VIEW)),
      (_body, response) => {
        asked = true;
        response.end(`${JSON.stringify({ done: { configurationIndex: 9 } })}\n`);
      },
    );
    for (const [change, view] of [
      [null, VIEW],
      [REMOVE_B, WITHOUT_B],
    ] as const) {
      const lines: string[] = [];
      const host = { print: (line: string) => lines.push(line), redraw: () => lines.push("drawn"), nowMs: () => 0 };
      expect(await memberCommand({ endpoints: [endpoint], timeoutMs: 30_000, change, json: true }, host)).toBe(0);
      expect(lines.map((line): unknown => JSON.parse(line))).toEqual([view]);
    }
  });

  it("reports an unparsable response, and a missing one", async () => {
    const rubbish = await mockNode(
      (response) => response.end("{}"),
      () => {},
    );
    await expect(run([rubbish], null).code).rejects.toThrow(
      `no endpoint is available (check --endpoints): ${rubbish}: sent a malformed response`,
    );
    const mute = await mockNode(
      () => {},
      () => {},
    );
    await expect(run([mute], null, 200).code).rejects.toThrow(`${mute}: no response within 200 ms`);
    const none = await mockNode(
      (response) => {
        response.statusCode = 404;
        response.end("404 page not found");
      },
      () => {},
    );
    await expect(run([none], null).code).rejects.toThrow(
      "is not a Quorate node that supports this command; for etcd, use etcdctl",
    );
  });
});

describe("the output of quorate member", () => {
  it("lists members with their roles and pending changes", () => {
    expect(renderMembers(VIEW)).toEqual([
      "NAME  ID  ROLE     PEERS AT  CLIENTS AT  LOG",
      "a     1   leader   h:1       http://h:2  1,234 of 1,234",
      "b     2   learner  h:3       -           7 of 1,234, not connected",
    ]);
    // A member that has not responded to a new leader yet must not be shown as having an empty log.
    const silent = VIEW.members.map((member) => ({ ...member, matchIndex: 0, connected: true }));
    expect(renderMembers({ ...VIEW, members: silent })[2]).toMatch(/ no response yet$/);
    const staged = { promote: ["b"], remove: ["a"], demote: [] };
    const lines = renderMembers({ ...VIEW, leader: null, configuration: { ...VIEW.configuration, staged } });
    expect(lines[1]).toContain("leader, leaves");
    expect(lines[2]).toContain("learner, becomes a voter");
    expect(lines.slice(3)).toEqual([
      "no leader is known: nothing can be changed until there is one",
      "a change is in progress: wait for it with quorate member wait, or cancel it with quorate member cancel",
    ]);
    const idle = { ...VIEW, members: VIEW.members.map((member) => ({ ...member, name: member.address, started: false })) };
    expect(renderMembers(idle).at(-1)).toBe("h:3 was never started: remove it with quorate member remove h:3");
    expect(renderMembers({ ...VIEW, recovering: "entry 7 is lost on this node" }).at(-1)).toBe(
      "a is recovering: entry 7 is lost on this node",
    );
    expect(renderMembers({ ...VIEW, answeredBy: "d", state: "joining", members: [], leader: null }).at(-1)).toBe(
      "d is joining: it knows no members yet",
    );
  });

  const progress = (changes: Partial<ChangeProgress>): ChangeProgress => ({
    configurationIndex: 9,
    committed: true,
    joint: false,
    waitingFor: [],
    catchingUp: [],
    ...changes,
  });
  const learner = { name: "d", matchIndex: 500, lastLogIndex: 1000, receivesSnapshot: false };

  it.each([
    [progress({ catchingUp: [learner] }), "d is catching up [###############---------------]  50 % (500 of 1,000 entries)"],
    [
      progress({ catchingUp: [{ ...learner, matchIndex: 0, receivesSnapshot: true }] }),
      "d is catching up [------------------------------]   0 % (receiving a snapshot)",
    ],
    [
      progress({ catchingUp: [{ ...learner, matchIndex: null }], waitingFor: ["e"] }),
      "waiting for e to start (quorate serve --join); d is catching up",
    ],
    [
      progress({ waitingFor: ["d:1"], obstacles: ["d at d:1 cannot join: …; delete the directory, and restart the node"] }),
      "d at d:1 cannot join: …; delete the directory, and restart the node",
    ],
    [progress({ joint: true }), "in joint consensus (configuration 9)"],
    [progress({ committed: false }), "configuration 9 is waiting for a majority"],
    [progress({}), "configuration 9 is committed"],
  ])("%j", (shown, line) => {
    expect(renderProgress(shown, true)).toBe(line);
  });

  it("has no progress bar in a pipe, but a line for every 10 percent", () => {
    expect(renderProgress(progress({ catchingUp: [learner] }), false)).toBe("d is catching up 50 % (500 of 1,000 entries)");
    const at = (matchIndex: number): string => stageOf(progress({ catchingUp: [{ ...learner, matchIndex }] }));
    expect(at(510)).toBe(at(599));
    expect(at(599)).not.toBe(at(600));
  });
});
