/** The endpoints for load balancers, orchestrators and Prometheus, in etcd 3.6's formats. */
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { openSingle, type Single } from "./single.js";

let single: Single;
let lonely: Single;
beforeAll(async () => {
  [single, lonely] = await Promise.all([openSingle(), openSingle(false)]);
});
afterAll(() => Promise.all([single.close(), lonely.close()]));

async function get({ port }: Single, path: string, method = "GET"): Promise<readonly [number, string]> {
  const answer = await fetch(`http://127.0.0.1:${port}${path}`, { method });
  return [answer.status, await answer.text()];
}

describe("a healthy member", () => {
  test.each([
    ["/health", '{"health":"true","reason":""}'],
    ["/health?serializable=true&exclude=NOSPACE", '{"health":"true","reason":""}'],
    ["/livez", "ok\n"],
    ["/livez?verbose", "[+]serializable_read ok\nok\n"],
    ["/readyz", "ok\n"],
    [
      "/readyz?verbose",
      "[+]data_corruption ok\n[+]serializable_read ok\n[+]linearizable_read ok\n[+]non_learner ok\n[+]client_access ok\nok\n",
    ],
    [
      "/readyz?verbose&exclude=linearizable_read&exclude=data_corruption&exclude=unknown",
      "[+]serializable_read ok\n[+]non_learner ok\n[+]client_access ok\nok\n",
    ],
    ["/readyz/linearizable_read?verbose", "[+]linearizable_read ok\nok\n"],
  ])("%s", async (path, text) => {
    expect(await get(single, path)).toEqual([200, text]);
  });

  test("accepts only GET, and rejects unknown paths", async () => {
    expect(await get(single, "/readyz", "POST")).toEqual([405, "Method Not Allowed\n"]);
    expect((await get(single, "/readyz/unknown"))[0]).toBe(404);
    expect((await get(single, "/livez/linearizable_read"))[0]).toBe(404);
  });
});

test("a member without a cluster names the failing check, even without ?verbose", async () => {
  expect(await get(lonely, "/health")).toEqual([503, '{"health":"false","reason":"RAFT NO LEADER"}']);
  const [status, text] = await get(lonely, "/readyz");
  expect(status).toBe(503);
  expect(text).toMatch(/^\[-\]linearizable_read failed: etcdserver: /m);
});
