/** Starts `quorate etcd` as processes, and talks to them. */
import type { DescMessage, DescMethodUnary, MessageInitShape, MessageShape } from "@bufbuild/protobuf";
import { type Certificate, type Child, CLI, type Processes, until } from "@quorate/test-support";
import { MemberClient } from "../../../src/cli/calls/member-client.js";
import { clientCredentials } from "../../../src/client/index.js";
import { KV } from "../../../src/protocol/gen/kv_pb.js";

/** Writes flags as `--name=value`. */
export function flags(values: Readonly<Record<string, string | number | boolean>>): string[] {
  return Object.entries(values).map(([name, value]) => `--${name}=${value}`);
}

export function startEtcd(processes: Processes, args: readonly string[], environment: Record<string, string> = {}): Child {
  return processes.node("etcd", CLI, ["etcd", ...args], environment);
}

export async function ready(child: Child): Promise<Child> {
  await until(
    () => {
      if (!child.running) throw new Error(`the member exited: ${child.errors}`);
      return child.errors.includes("ready to serve client requests");
    },
    () => `the member to be ready: ${child.errors}`,
  );
  return child;
}

export async function stop(child: Child): Promise<number | null> {
  child.kill("SIGTERM");
  return (await child.ended).code;
}

export interface Target {
  readonly port: number;
  readonly tls?: Partial<Certificate>;
}

export async function call<Input extends DescMessage, Output extends DescMessage>(
  { port, tls }: Target,
  method: DescMethodUnary<Input, Output>,
  request: MessageInitShape<Input>,
): Promise<MessageShape<Output>> {
  const address = `${tls === undefined ? "" : "https://"}127.0.0.1:${port}`;
  using member = await MemberClient.open(address, { timeoutMs: 20_000, credentials: clientCredentials(tls) });
  return await member.rpc(method, request);
}

export async function put(target: Target, key: string, value: string): Promise<void> {
  await call(target, KV.method.put, { key: Buffer.from(key), value: Buffer.from(value) });
}

export async function get(target: Target, key: string): Promise<string | undefined> {
  const [found] = (await call(target, KV.method.range, { key: Buffer.from(key) })).kvs;
  return found && Buffer.from(found.value).toString();
}
