/** Clusters with users for the tests of logging in: Quorate in this process, and each etcd in `ETCD_PROGRAMS`. */
import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { DescMessage, DescMethodUnary, MessageInitShape, MessageShape } from "@bufbuild/protobuf";
import { etcdArguments, freePorts, GENEROUS_MS, Processes, present } from "@quorate/test-support";
import { onTestFinished } from "vitest";
import { Calls } from "../../src/client/calls/calls.js";
import { rangeOf } from "../../src/client/data/keys.js";
import { type ConnectAuthOptions, connect, RemoteChannel, type Store, withLogin } from "../../src/client/index.js";
import { Auth } from "../../src/protocol/gen/auth_pb.js";
import { Permission_Type } from "../../src/protocol/gen/authpb_pb.js";
import { openServer, type QuorateServer, type ServerOptions } from "../../src/server/index.js";

export const ROOT = { user: "root", password: "root-secret" };
const { method } = Auth;

export interface ClusterShape {
  readonly size?: number;
  /** Members are named after it, and the cluster ID is derived from their names. */
  readonly prefix?: string;
  readonly tokens?: "simple" | "jwt";
  readonly tokenTtlSeconds?: number;
  /** Only for Quorate. */
  readonly options?: Partial<ServerOptions>;
}

interface MemberPlan extends ClusterShape {
  readonly name: string;
  readonly directory: string;
  readonly endpoint: string;
  readonly peers: Readonly<Record<string, string>>;
  readonly jwtKeyFile: string;
}

interface RunningMember {
  readonly stop: () => Promise<unknown>;
  /** Only for Quorate. */
  readonly server?: QuorateServer;
}

export type Launcher = (plan: MemberPlan, processes: Processes) => Promise<RunningMember>;

export const QUORATE: Launcher = async ({
  name,
  directory,
  endpoint,
  peers,
  tokens,
  tokenTtlSeconds = 300,
  jwtKeyFile,
  options,
}) => {
  const server = await openServer({
    name,
    directory,
    listenClient: endpoint,
    cluster: Object.entries(peers).map(([member, address]) => ({ name: member, address })),
    segmentBytes: 1024 * 1024,
    electionTimeoutMs: 300,
    heartbeatIntervalMs: 30,
    auth: {
      bcryptCost: 4,
      tokenTtlMs: 1000 * tokenTtlSeconds,
      ...(tokens === "jwt" && { jwt: { algorithm: "HS256", privateKeyFile: jwtKeyFile } }),
    },
    ...options,
  });
  return { server, stop: () => server.close() };
};

export function etcdLauncher(program: string): Launcher {
  return async ({ name, directory, endpoint, peers, tokens, tokenTtlSeconds = 300, jwtKeyFile }, processes) => {
    const peerUrls = Object.fromEntries(Object.entries(peers).map(([member, address]) => [member, `http://${address}`]));
    const child = processes.start(name, program, [
      ...etcdArguments({ name, directory, clientUrl: `http://${endpoint}`, peerUrls }),
      ...["--bcrypt-cost=4", "--heartbeat-interval=30", "--election-timeout=300"],
      tokens === "jwt"
        ? `--auth-token=jwt,sign-method=HS256,priv-key=${jwtKeyFile},ttl=${tokenTtlSeconds}s`
        : `--auth-token-ttl=${tokenTtlSeconds}`,
    ]);
    const stop = (): Promise<unknown> => {
      child.kill("SIGKILL");
      return child.ended;
    };
    return { stop };
  };
}

/** The version of an etcd binary, or null after reporting that it is missing. */
export function etcdVersion(program: string): string | null {
  const version = /Version: (\S+)/.exec(spawnSync(program, ["--version"], { encoding: "utf8" }).stdout ?? "")?.[1];
  if (version === undefined) console.log(`skipped: ${program} is not installed (Debian: etcd-server)`);
  return version ?? null;
}

export class SecuredCluster {
  readonly endpoints: readonly string[];
  readonly peerAddresses: readonly string[];
  readonly #processes: Processes;
  readonly #launch: Launcher;
  readonly #plans: readonly MemberPlan[];
  readonly #members: RunningMember[] = [];
  readonly #stores: Store[] = [];
  readonly #root: Calls;

  private constructor(processes: Processes, launch: Launcher, plans: readonly MemberPlan[]) {
    this.#processes = processes;
    this.#launch = launch;
    this.#plans = plans;
    this.endpoints = plans.map(({ endpoint }) => endpoint);
    this.peerAddresses = plans.map(({ name, peers }) => peers[name] ?? "");
    this.#root = new Calls(withLogin(RemoteChannel.to(this.endpoints), ROOT));
  }

  /** The cluster has no users yet. It is closed when the test ends. */
  static async start(launch: Launcher, shape: ClusterShape = {}): Promise<SecuredCluster> {
    const { size = 1, prefix = "m" } = shape;
    const processes = new Processes();
    const folder = processes.folder();
    const jwtKeyFile = join(folder, "jwt.key");
    writeFileSync(jwtKeyFile, "0123456789abcdef".repeat(4));
    const addresses = (await freePorts(2 * size)).map((port) => `127.0.0.1:${port}`);
    const peers = Object.fromEntries(addresses.slice(size).map((address, index) => [`${prefix}${index}`, address]));
    const plans = addresses.slice(0, size).map((endpoint, index) => {
      const name = `${prefix}${index}`;
      return { ...shape, name, directory: join(folder, name), endpoint, peers, jwtKeyFile };
    });
    const cluster = new SecuredCluster(processes, launch, plans);
    onTestFinished(() => cluster.#close());
    await Promise.all(plans.map((_plan, index) => cluster.startMember(index)));
    await cluster.connect().revision({ timeoutMs: GENEROUS_MS });
    return cluster;
  }

  /** Starts a cluster with authentication enabled. The user `app` may use the keys under `app/`. */
  static async withApp(launch: Launcher, shape: ClusterShape = {}): Promise<SecuredCluster> {
    const cluster = await SecuredCluster.start(launch, shape);
    await cluster.addUser("app", "app-secret", ["app/"]);
    await cluster.enable();
    return cluster;
  }

  async startMember(index: number): Promise<void> {
    this.#members[index] = await this.#launch(this.#plans[index] as MemberPlan, this.#processes);
  }

  async stopMember(index: number): Promise<void> {
    await this.#members[index]?.stop();
  }

  server(index: number): QuorateServer {
    return present(this.#members[index]?.server, "Quorate server");
  }

  connect(auth?: ConnectAuthOptions): Store {
    const store = connect({ endpoints: this.endpoints, auth });
    this.#stores.push(store);
    return store;
  }

  /** Calls a method as root. */
  rpc<Input extends DescMessage, Output extends DescMessage>(
    called: DescMethodUnary<Input, Output>,
    request: MessageInitShape<Input>,
  ): Promise<MessageShape<Output>> {
    return this.#root.rpc(called, request, "write", { timeoutMs: GENEROUS_MS });
  }

  async enable(): Promise<void> {
    await this.addUser(ROOT.user, ROOT.password, []);
    await this.rpc(method.authEnable, {});
  }

  /** Creates a user, and a role of the same name that may read and write these prefixes. */
  async addUser(name: string, password: string, prefixes: readonly string[]): Promise<void> {
    await this.rpc(method.userAdd, { name, password, options: {} });
    await this.rpc(method.roleAdd, { name });
    await this.rpc(method.userGrantRole, { user: name, role: name });
    for (const prefix of prefixes) await this.grant(name, prefix);
  }

  async grant(name: string, prefix: string): Promise<void> {
    await this.rpc(method.roleGrantPermission, { name, perm: { ...rangeOf({ prefix }), permType: Permission_Type.READWRITE } });
  }

  async revoke(role: string, prefix: string): Promise<void> {
    await this.rpc(method.roleRevokePermission, { role, ...rangeOf({ prefix }) });
  }

  /** Also invalidates the user's tokens. */
  async setPassword(name: string, password: string): Promise<void> {
    await this.rpc(method.userChangePassword, { name, password });
  }

  async token(name: string, password: string): Promise<string> {
    return (await this.rpc(method.authenticate, { name, password })).token;
  }

  async #close(): Promise<void> {
    await Promise.all([...this.#stores.map((store) => store.close()), this.#root.close()]);
    await Promise.all(this.#members.map(({ stop }) => stop()));
    await this.#processes.endAll();
  }
}
