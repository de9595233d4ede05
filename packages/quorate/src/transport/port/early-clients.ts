/**
 * Holds gRPC connections until the member is ready. The server sends nothing meanwhile, so clients treat the connection as not
 * ready and call another member.
 */
import type { Socket } from "node:net";

/**
 * Before the server's first frame, a client can send only its preface and requests within the initial windows, which is less than
 * this.
 */
const MAX_HELD_BYTES = 1024 * 1024;

/**
 * Calls `adopt` once `ready` has resolved, if the client is still connected. `first` has the bytes already read. The socket keeps
 * being read, because a disconnect would otherwise go unnoticed, and retrying clients would exhaust the connection limit.
 */
export function holdUntil(ready: Promise<void>, socket: Socket, first: Buffer, adopt: () => void): void {
  const held = [first];
  let heldBytes = first.length;
  const read = (): void => {
    const more = socket.read() as Buffer | null;
    if (more === null) return;
    held.push(more);
    heldBytes += more.length;
    if (heldBytes > MAX_HELD_BYTES) socket.destroy();
  };
  const gone = (): void => void socket.destroy();
  socket.on("readable", read).on("end", gone);
  void ready.then(() => {
    socket.off("readable", read).off("end", gone);
    if (socket.destroyed) return;
    socket.unshift(Buffer.concat(held));
    adopt();
  });
}
