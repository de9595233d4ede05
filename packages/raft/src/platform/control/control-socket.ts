/**
 * The socket through which the `quorate` command reaches a node, replica or host. The member works without it.
 *
 * It exists only while the member holds the lock of its directory. It therefore never replaces another member's socket, and a member
 * whose disk was replaced through `wrapPorts` has none.
 */
import type { Socket } from "node:net";
import { join } from "node:path";
import { clearTimeout, setTimeout } from "node:timers";
import type { RaftNodeOptions } from "../../runtime/index.js";
import type { Disk } from "../../runtime/ports.js";
import type { WriteLog } from "../log/event-log.js";
import { serveConnection } from "./connection.js";
import { callMember } from "./methods.js";
import { CONTROL_SOCKET, MAX_CONTROL_CONNECTIONS } from "./protocol.js";
import { type LocalListener, listenAt } from "./socket-file.js";
import type { Target } from "./targets.js";

/** The socket is created later after these errors, which can end without a restart. */
const SHORTAGES: ReadonlySet<string | undefined> = new Set(["EMFILE", "ENFILE", "ENOSPC", "EDQUOT"]);
const RETRY_MS = 1000;

type Options = Pick<RaftNodeOptions, "localSocket" | "tls">;

export class ControlSocket {
  readonly #connections = new Set<Socket>();
  /** Null unless the member holds the lock. */
  #locked: Disk | null = null;
  #listener: LocalListener | null = null;
  #retry: NodeJS.Timeout | undefined;

  /** Returns the disk that the member must use, so that the socket closes however the member stops. */
  follow(disk: Disk): Disk {
    return {
      ...disk,
      lock: (done) =>
        disk.lock((error) => {
          if (error === null) this.#locked = disk;
          done(error);
        }),
      unlock: (done) => {
        this.#close();
        disk.unlock(done);
      },
    };
  }

  /** Resolves after the first attempt to listen, even if it fails. `targetOf` throws a RaftError if there is no such node. */
  async open({ localSocket, tls }: Options, write: WriteLog | null, targetOf: (group?: string) => Target): Promise<void> {
    if (localSocket === false) return;
    const peerTls = tls && { optional: tls.optional === true };
    const accept = (socket: Socket): void => {
      if (this.#locked === null || this.#connections.size >= MAX_CONTROL_CONNECTIONS) return void socket.destroy();
      this.#connections.add(socket.unref().on("close", () => this.#connections.delete(socket)));
      serveConnection(socket, (request, call) => callMember({ ...targetOf(request.group), peerTls }, request, call));
    };
    await this.#listen(accept, write);
  }

  async #listen(accept: (socket: Socket) => void, write: WriteLog | null): Promise<void> {
    const disk = this.#locked;
    if (disk === null || (disk.checkLock?.() ?? null) !== null) return;
    const file = join(disk.location, CONTROL_SOCKET);
    try {
      this.#listener = await listenAt(file, accept, true);
      this.#listener.unref();
    } catch (error) {
      const { code, message } = error as NodeJS.ErrnoException;
      const isShortage = SHORTAGES.has(code);
      if (isShortage) this.#retry = setTimeout(() => void this.#listen(accept, null), RETRY_MS).unref();
      const remedy = isShortage ? "retrying every second" : "fix the cause and restart, or set localSocket: false";
      write?.(
        "warn",
        {},
        `the quorate command cannot reach this member, because ${file} cannot be created (${message}): ${remedy}`,
      );
    }
    if (this.#locked === null) this.#close();
  }

  #close(): void {
    this.#locked = null;
    clearTimeout(this.#retry);
    this.#listener?.close();
    this.#listener = null;
    for (const socket of this.#connections) socket.destroy();
  }
}
