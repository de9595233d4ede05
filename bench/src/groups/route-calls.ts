/** The methods of member.ts that compare routes with other ways to call a group. routes.ts drives them. */
import { once } from "node:events";
import { Agent, createServer, type IncomingMessage, request } from "node:http";
import { json } from "node:stream/consumers";
import { defineMachine, type RaftHost, type RaftNode } from "@quorate/raft";

const initial: { count: number; ballast?: string[] } = { count: 0 };

export const counter = defineMachine({
  version: 1,
  initial,
  events: {} as { emitted: number },
  commands: {
    add: (state) => ++state.count,
    ping() {
      this.emit("emitted", Date.now());
    },
    grow(state, text: string) {
      state.ballast ??= [];
      state.ballast.push(text);
    },
  },
  queries: { count: (state) => state.count, text: (_state, bytes: number) => "x".repeat(bytes) },
});

type Counter = ReturnType<typeof counter>;

/** Which of a host's groups are called, and how. */
export interface Calls {
  readonly groups: "foreign" | "followed" | "local";
  readonly through: "route" | "node" | "http";
}

export function routeMethods(hostOf: () => RaftHost<Counter>) {
  let httpPorts: Readonly<Record<string, number>> = {};
  const agent = new Agent({ keepAlive: true });
  const addOnNode = (name: string): Promise<number> => counter.client(hostOf().group(name) as RaftNode<Counter>).add();

  /** What a service has to do without routes: locate the group, and forward the request to a voter. */
  async function addOverHttp(name: string): Promise<unknown> {
    const location = await hostOf().locate(name);
    if (location?.local === true) return addOnNode(name);
    const port = httpPorts[location?.voters[0] ?? ""];
    const forwarded = request({ host: "127.0.0.1", port, method: "POST", path: `/${name}`, agent }).end();
    return json(((await once(forwarded, "response")) as [IncomingMessage])[0]);
  }

  const ADD = { route: (name: string) => counter.at(hostOf().route(name)).add(), node: addOnNode, http: addOverHttp };

  function namesOf(which: Calls["groups"]): string[] {
    const { groups } = hostOf().status();
    const wanted = groups.filter(({ state, role }) =>
      which === "foreign" ? state === "joining" : state === "running" && (which === "local" || role === "follower"),
    );
    return wanted.map(({ name }) => name);
  }

  return {
    async serveHttp(id: string, ports: typeof httpPorts) {
      httpPorts = ports;
      const server = createServer(({ url = "" }, response) => {
        void addOverHttp(url.slice(1)).then((count) => response.setHeader("content-type", "application/json").end(String(count)));
      });
      await once(server.listen(ports[id], "127.0.0.1"), "listening");
    },
    /** Returns the number of writes, and with one caller their times. */
    async write({ groups, through }: Calls, callers: number, ms: number) {
      const names = namesOf(groups);
      const end = performance.now() + ms;
      const times: number[] = [];
      let writes = 0;
      const call = async (): Promise<void> => {
        for (let start = performance.now(); start < end; start = performance.now()) {
          await ADD[through](names[Math.floor(Math.random() * names.length)] ?? "");
          writes += 1;
          if (callers === 1) times.push(performance.now() - start);
        }
      };
      await Promise.all(Array.from({ length: callers }, call));
      return { writes, times };
    },
    cpuMicros(): number {
      const { user, system } = process.cpuUsage();
      return user + system;
    },
    /** Writes once to each group without a local replica, and returns how many groups this host has opened. */
    async writeToForeign(callers: number) {
      const names = namesOf("foreign").values();
      const call = async (): Promise<void> => {
        for (const name of names) await counter.at(hostOf().route(name), { timeoutMs: 60_000 }).add();
      };
      await Promise.all(Array.from({ length: callers }, call));
      return new Set(
        hostOf()
          .metrics()
          .match(/group="[^"]*"/g),
      ).size;
    },
    /** Opens watches of one group, and returns how long a write takes to reach them all. */
    async watch(name: string, count: number) {
      const route = hostOf().route(name);
      const stop = new AbortController();
      const watches = Array.from({ length: count }, () =>
        counter.watchQuery(route, "count", { signal: AbortSignal.any([stop.signal]) }),
      );
      await Promise.all(watches.map((watch) => watch.next()));
      const changes = watches.map((watch) => watch.next());
      const start = performance.now();
      await Promise.all([counter.at(route).add(), ...changes]);
      stop.abort();
      return performance.now() - start;
    },
    /** Requests large results all at once, and returns how many were served. The others must be refused. */
    async flood(name: string, count: number, bytes: number) {
      const calls = counter.at(hostOf().route(name), { timeoutMs: 60_000 });
      const isServed = (): Promise<boolean> =>
        calls.text(bytes).then(
          () => true,
          (error: Error & { code?: string }) => (error.code === "overloaded" ? false : Promise.reject(error)),
        );
      return (await Promise.all(Array.from({ length: count }, isServed))).filter(Boolean).length;
    },
    /** The sum of the terms of all groups grows with every election. */
    strain() {
      const terms =
        hostOf()
          .metrics()
          .match(/(?<=^quorate_raft_term\S* )\d+/gm) ?? [];
      return { terms: terms.reduce((sum, term) => sum + Number(term), 0), peakBytes: 1024 * process.resourceUsage().maxRSS };
    },
  };
}
