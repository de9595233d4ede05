// Tests @grpc/grpc-js, and prints a line for each check that passes. Argument: the port.
import { deepStrictEqual, strictEqual } from "node:assert";
import { Client, credentials, status } from "@grpc/grpc-js";

const client = new Client(`127.0.0.1:${process.argv[2]}`, credentials.createInsecure(), {
  "grpc.max_receive_message_length": -1,
});
/** @param {Buffer} bytes */
const same = (bytes) => bytes;
/** @param {number} index */
const message = (index) => Buffer.alloc(index * 97, index);

/** @param {unknown} error */
const codeOf = (error) => /** @type {import("@grpc/grpc-js").ServiceError} */ (error).code;

/** @param {string} method @param {Buffer} request @param {{ deadline?: number }} options @returns {Promise<Buffer>} */
const call = (method, request, options = {}) =>
  new Promise((resolve, reject) => {
    client.makeUnaryRequest(`/test.Test/${method}`, same, same, request, options, (error, answer) =>
      error === null ? resolve(answer ?? Buffer.alloc(0)) : reject(error),
    );
  });

const answers = await Promise.all(Array.from({ length: 500 }, (_, index) => call("Echo", message(index))));
for (const [index, answer] of answers.entries()) deepStrictEqual(answer, message(index));
console.log("unary");

const exchange = client.makeBidiStreamRequest("/test.Test/Exchange", same, same);
for (let index = 0; index < 1000; index++) exchange.write(message(index));
exchange.end();
let index = 0;
for await (const answer of exchange) deepStrictEqual(answer, message(index++));
strictEqual(index, 1000);
console.log("stream");

const cancelled = Array.from({ length: 2000 }, () => {
  const stream = client.makeServerStreamRequest("/test.Test/Wait", same, same, Buffer.alloc(0));
  const ended = new Promise((resolve) => stream.on("error", (error) => resolve(codeOf(error))));
  stream.resume();
  setImmediate(() => stream.cancel());
  return ended;
});
for (const code of await Promise.all(cancelled)) strictEqual(code, status.CANCELLED);
deepStrictEqual(await call("Echo", message(1)), message(1));
console.log("cancellation");

const late = await call("Wait", Buffer.alloc(0), { deadline: Date.now() + 200 }).catch(codeOf);
strictEqual(late, status.DEADLINE_EXCEEDED);
deepStrictEqual(await call("Echo", message(1)), message(1));
console.log("deadline");

strictEqual((await call("Large", Buffer.alloc(0))).length, 100_000_000);
console.log("large answer");
client.close();
