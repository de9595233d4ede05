/** A real etcd must give the responses that calls.test.ts expects of Quorate, apart from the differences that are listed here. */
import { spawnSync } from "node:child_process";
import { isDeepStrictEqual } from "node:util";
import { etcdArguments, freePorts, Processes, until } from "@quorate/test-support";
import { afterEach, expect, test } from "vitest";
import { CALLS, type Outcome, outcomeOf } from "./calls.js";
import { post } from "./client.js";

/** The HTTP status of etcd's response, for each call to which it responds differently. `minor` is that of its version. */
function differences(minor: number): Record<string, number> {
  return {
    // etcd has removed /v3alpha, but some clients still default to it.
    "the oldest prefix": 404,
    // Only the wording differs.
    "truncated JSON": 400,
    "a key that is not base64": 400,
    // etcd 3.6 and later ignore the value, which would turn a misspelled comparison into another one.
    "a misspelled enum value": minor < 6 ? 400 : 200,
    ...(minor < 6 && {
      // The body is plain text.
      "unknown path": 404,
    }),
    ...(minor < 5 && {
      // FailedPrecondition had another HTTP status.
      "duplicate lease": 412,
      "enable without root": 412,
      // The response had no header.
      alarms: 200,
    }),
  };
}

/** Quorate's errors have the fields of all versions. */
function comparable({ status, messages }: Outcome): Outcome {
  const reduced = (body: unknown): unknown =>
    typeof body === "object" && body !== null && "code" in body && "message" in body ? [body.code, body.message] : body;
  return { status, messages: messages.map(reduced) };
}

/** `npm run suite -- contract` adds etcd 3.7. */
const PROGRAMS = (process.env["ETCD_PROGRAMS"] ?? "etcd").split(",");

const processes = new Processes();
afterEach(() => processes.endAll());

test.for(PROGRAMS)("%s", async (program, { skip }) => {
  const { status, stdout } = spawnSync(program, ["--version"], { encoding: "utf8" });
  if (status !== 0) skip(`${program} is not installed`);
  const [port = 0, peerPort = 0] = await freePorts(2);
  const member = { name: "a", directory: processes.folder(), clientUrl: `http://127.0.0.1:${port}` };
  processes.start(program, program, etcdArguments({ ...member, peerUrls: { a: `http://127.0.0.1:${peerPort}` } }));
  await until(
    async () => (await post(port, "/v3/kv/range", { key: "YQ==" })).status === 200,
    () => `${program} to start`,
  );
  const different: Record<string, Outcome> = {};
  for (const call of CALLS) {
    const outcome = await outcomeOf(port, call);
    if (!isDeepStrictEqual(comparable(outcome), comparable(call.expected))) different[call.name] = outcome;
  }
  const statuses = Object.fromEntries(Object.entries(different).map(([name, outcome]) => [name, outcome.status]));
  expect(statuses, JSON.stringify(different)).toEqual(differences(Number(/Version: 3\.(\d+)/.exec(stdout)?.[1])));
});
