/** An unexpected error in a handler is logged once, however often clients repeat the request. */
import { expect, test, vi } from "vitest";
import { GrpcCode } from "../../src/transport/grpc/status.js";
import { call, frame, openSingle } from "./single.js";

const STATUS = "/etcdserverpb.Maintenance/Status";

test("the log has the method and the stack, and the client learns that the server is at fault", async () => {
  const warnings: string[] = [];
  const single = await openSingle(true, {}, { warn: (message) => warnings.push(message) });
  try {
    const broken = vi.spyOn(single.server.node, "status").mockImplementation(() => {
      throw new TypeError("nobody expected this");
    });
    for (let count = 0; count < 3; count += 1)
      expect(await call(single.port, STATUS, frame(new Uint8Array(0)))).toMatchObject({
        code: GrpcCode.INTERNAL,
        text: "internal error of the server",
      });
    broken.mockRestore();
    expect((await call(single.port, STATUS, frame(new Uint8Array(0)))).code).toBe(GrpcCode.OK);
    expect(warnings).toEqual([
      expect.stringMatching(/^\/etcdserverpb\.Maintenance\/Status failed .*TypeError: nobody expected this\n +at /),
    ]);
  } finally {
    await single.close();
  }
});
