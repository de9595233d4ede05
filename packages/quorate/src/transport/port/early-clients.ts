/**
 * gRPC clients that connect before the member can serve. They get no answer until then, so that they treat the connection as not
 * ready and call another member.
 */
import type { Socket } from "node:net";

/** A client that gets no answer sends at most this much: its preface, and requests within the initial windows. */
const MOST_HELD_BYTES = 1024 * 1024;

/**
 * Calls `adopt` once `ready` has resolved, if the client is still there. `first`: the bytes already read. The rest is read too,
 * because otherwise the end of the connection would go unnoticed, and clients that try again would fill the port.
 */
export function holdUntil(ready: Promise<void>, socket: Socket, first: Buffer, adopt: () => void): void {
  const held = [first];
  let heldBytes = first.length;
  const read = (): void => {
    const more = socket.read() as Buffer | null;
    if (more === null) return;
    held.push(more);
    heldBytes += more.length;
    if (heldBytes > MOST_HELD_BYTES) socket.destroy();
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
