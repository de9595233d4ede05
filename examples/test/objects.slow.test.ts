/** Runs the objects example as a user would. */
import { GENEROUS_MS } from "@quorate/test-support";
import { expect, test } from "vitest";
import { setUpShops } from "./shops.js";

test("one command starts five hosts, each of which serves and deletes every shop", async () => {
  const { run, ready, call, urlOf } = await setUpShops();
  const hosts = run("start");
  try {
    await Promise.all(["a", "b", "c", "d", "e"].map(ready));
    expect(await call("b", "POST", "/shops/acme/orders?buyer=ada")).toBe("409 item must have 1 to 64 letters, digits or hyphens");
    expect(await call("a", "GET", "/shops/acme/orders")).toBe("404 not found");
    for (const name of "edcba") expect(await call(name, "POST", "/shops/acme/orders?buyer=ada&item=anvil", "1")).toBe("200 1");
    expect(await call("c", "GET", "/shops/acme/orders")).toBe('200 ["anvil"]');
    expect(await call("d", "GET", "/shops")).toBe('200 ["acme"]');
    expect(await call("a", "POST", "/shops/acme/orders?buyer=ada&item=rocket", "1")).toMatch(/^422 .*Idempotency-Key/);
    for (const key of ["", "x".repeat(1025)])
      expect(await call("b", "POST", "/shops/acme/orders?buyer=ada&item=anvil", key)).toMatch(/^400 .*Idempotency-Key/);

    expect(await call("a", "POST", "/products/rope/stock?count=3&price=30")).toBe("200 3");
    expect(await call("b", "POST", "/customers/bob/balance?amount=100")).toBe("200 100");
    expect(await call("c", "POST", "/carts/bob/items?shop=acme&item=rope")).toBe("200 1");
    for (const name of "de") expect(await call(name, "POST", "/carts/bob/checkout", "2")).toBe("204 ");
    expect(await call("a", "GET", "/carts/bob/items")).toBe("404 not found");
    await expect
      .poll(() => call("e", "GET", "/customers/bob/purchases"), { timeout: GENEROUS_MS })
      .toMatch(/^200 \[\{"id":"[^"]+","item":"rope","status":"paid"\}\]$/);
    expect(await call("d", "GET", "/customers/bob/balance")).toBe("200 70");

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
