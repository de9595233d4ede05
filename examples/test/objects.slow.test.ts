/** Runs the objects example as a user would. */
import { GENEROUS_MS } from "@quorate/test-support";
import { expect, test } from "vitest";
import { setUpShops } from "./shops.js";

test("one command starts five hosts, each of which serves and deletes every shop", async () => {
  const { run, ready, call, urlOf } = await setUpShops();
  const hosts = run("start");
  try {
    await Promise.all(["a", "b", "c", "d", "e"].map(ready));
    expect(await call("b", "POST", "/shops/acme/orders?buyer=ada")).toBe("409 item must have 1 to 100 characters");
    expect(await call("a", "GET", "/shops/acme/orders")).toBe("404 not found");
    for (const name of "edcba") expect(await call(name, "POST", "/shops/acme/orders?buyer=ada&item=anvil", "1")).toBe("200 1");
    expect(await call("c", "GET", "/shops/acme/orders")).toBe('200 ["anvil"]');
    expect(await call("d", "GET", "/shops")).toBe('200 ["acme"]');
    const poll = (path: string) => expect.poll(() => call("e", "GET", path), { timeout: GENEROUS_MS });
    await poll("/customers/ada/purchases").toBe('200 [{"shop":"acme","item":"anvil"}]');
    expect(await call("b", "POST", "/customers/ada/reviews?shop=acme&item=anvil&stars=5")).toBe("200 5");
    await poll("/shops/acme/ratings").toBe('200 [{"item":"anvil","stars":5}]');

    const streams = await Promise.all(Array.from("abcde", (name) => fetch(urlOf(name, "/shops/acme/live"))));
    expect(await call("d", "DELETE", "/shops/acme")).toBe("204 ");
    for (const stream of streams) expect(await stream.text()).toMatch(/^(data: \d+\n\n)+$/);
    for (const name of "abcde") expect(await call(name, "GET", "/shops/acme/orders")).toBe("404 not found");
    expect(await call("e", "DELETE", "/shops/acme")).toBe("404 not found");
    expect(await call("c", "POST", "/shops/acme/orders?buyer=ada&item=new")).toBe("200 1");
  } finally {
    // A SIGKILL would leave the hosts running.
    hosts.kill("SIGTERM");
    await hosts.ended;
  }
  expect(hosts.end?.code).toBe(0);
});
