/** Calls to the local socket of a node, replica or host. They reject with the member's RaftError, or with a CallError. */
import {
  type ControlReply,
  type ControlRequest,
  type Description,
  MAX_CONTROL_CONNECTIONS,
  type SocketMethods,
} from "@quorate/raft/internal";
import { CallCode, CallError } from "../../client/index.js";
import { attach, RunsCustomMachine } from "../../embedded/attach.js";
import { errorFromData } from "../../embedded/control/protocol.js";
import type { SocketName } from "../../embedded/local-socket.js";
import { usage } from "../failure.js";
import { unreachable } from "./call-failure.js";
import type { Connection } from "./connection.js";
import { lines } from "./lines.js";

const CLOSED = `the member closed the connection, because it has stopped, has no free file descriptors, already serves ${MAX_CONTROL_CONNECTIONS} commands, or waited too long for this one: try again`;
/** The member enforces the timeout of a call. The longer local timeout only guards against an unresponsive process. */
export const GRACE_MS = 3000;
const NO_SILENCE_LIMIT = 0;

type Method = keyof SocketMethods;
type OnItem = (reply: ControlReply) => void;

/** Like `NodeClient.find`, for a command that fails if it cannot reach the member. */
export function findNode(connection: Omit<Connection, "endpoints">): Promise<NodeClient | null> {
  return NodeClient.find(connection, "http").catch((error: unknown) => {
    throw unreachable(error, connection.directory);
  });
}

export class NodeClient {
  readonly #directory: string;
  readonly #group: string | undefined;

  constructor(directory: string, group?: string) {
    this.#directory = directory;
    this.#group = group;
  }

  /** Resolves with null if the connection leads to a server, or to a store that listens on `storeSocket`. */
  static async find({ directory, group }: Omit<Connection, "endpoints">, storeSocket: SocketName): Promise<NodeClient | null> {
    if (directory !== undefined)
      try {
        (await attach(directory, storeSocket)).destroy();
      } catch (error) {
        if (error instanceof RunsCustomMachine) return new NodeClient(directory, group);
        throw error;
      }
    if (group === undefined) return null;
    throw usage(
      directory === undefined
        ? "a server has no groups: remove --group, or pass the directory of a host with --data"
        : `${directory} is a running store, which has no groups: remove --group`,
    );
  }

  describe(timeoutMs: number): Promise<Description> {
    return this.call({ method: "describe" }, timeoutMs);
  }

  /** Like `describe`, but a host also finds the voters of the groups that run elsewhere. */
  survey(timeoutMs: number): Promise<Description> {
    return this.call({ method: "describe", args: [Math.ceil((timeoutMs * 2) / 3)] }, timeoutMs);
  }

  /** On a host without a replica of the client's group, this says where the group runs. Otherwise it resolves with null. */
  async whereElse(timeoutMs: number): Promise<string | null> {
    if (this.#group === undefined || (await this.describe(timeoutMs)).status.state !== "joining") return null;
    const { status, groups = [] } = await new NodeClient(this.#directory).survey(timeoutMs);
    const group = groups.find(({ name }) => name === this.#group);
    if (group?.state !== "joining") return null;
    const outside = `${status.id} is not a member of group ${group.name}`;
    return group.voters.length > 0
      ? `${outside}, which runs on ${group.voters.join(", ")}: run the command there`
      : `${outside}, and ${group.warnings[0] ?? "could not find its hosts: check them with quorate status, and try again"}`;
  }

  async *backup(local: boolean, silenceMs: number): AsyncGenerator<Uint8Array> {
    for await (const { item } of this.#replies({ method: "backup", args: [{ local }] }, silenceMs))
      if (typeof item === "string") yield Buffer.from(item, "base64");
  }

  /** A call that the member ends after `options.timeoutMs`. Without that option, it waits for as long as the member needs. */
  run<Name extends Method>(request: ControlRequest<Name>, onItem?: OnItem): Promise<SocketMethods[Name]> {
    const { timeoutMs }: { readonly timeoutMs?: number } = request.options ?? {};
    return this.call(request, timeoutMs === undefined ? NO_SILENCE_LIMIT : timeoutMs + GRACE_MS, onItem);
  }

  /** Resolves with the result of the call. */
  async call<Name extends Method>(
    request: ControlRequest<Name>,
    silenceMs: number,
    onItem?: OnItem,
  ): Promise<SocketMethods[Name]> {
    let result: unknown;
    for await (const reply of this.#replies(request, silenceMs)) {
      if (reply.item === undefined) result = reply.result;
      else onItem?.(reply);
    }
    return result as SocketMethods[Name];
  }

  async *#replies(request: ControlRequest<Method>, silenceMs: number): AsyncGenerator<ControlReply> {
    for await (const line of lines(this.#response(request, silenceMs))) {
      const reply = JSON.parse(line) as ControlReply;
      if (reply.error !== undefined) throw errorFromData(reply.error);
      yield reply;
      if (reply.item === undefined) return;
    }
    throw new CallError(CallCode.UNAVAILABLE, CLOSED);
  }

  async *#response(request: ControlRequest, silenceMs: number): AsyncGenerator<Uint8Array> {
    const socket = await attach(this.#directory, "node");
    const silent = new CallError(CallCode.DEADLINE_EXCEEDED, `no response within ${Math.round(silenceMs)} ms`);
    socket.setTimeout(Math.ceil(silenceMs), () => socket.destroy(silent));
    socket.write(`${JSON.stringify({ ...request, group: this.#group })}\n`);
    try {
      yield* socket as AsyncIterable<Uint8Array>;
    } catch (error) {
      throw error === silent ? silent : new CallError(CallCode.UNAVAILABLE, CLOSED);
    } finally {
      socket.destroy();
    }
  }
}
