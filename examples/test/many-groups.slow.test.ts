/** Runs the many-groups example as a user would. */
import { expect, test } from "vitest";
import { setUpShops } from "./shops.js";

test("one command starts five hosts, each of which serves and deletes every tenant", async () => {
  const { run, ready, call, urlOf } = await setUpShops();
  const hosts = run("start");
  try {
    await Promise.all(["a", "b", "c", "d", "e"].map(ready));
    expect(await call("a", "GET", "/shops/acme/orders")).toBe("404 there is no such tenant");
    expect(await call("a", "PUT", "/shops/acme")).toMatch(/^200 \["\w","\w","\w"\]$/);
    for (const name of "edcba") expect(await call(name, "POST", `/shops/acme/orders?item=${name}`)).toMatch(/^200 /);
    expect(await call("b", "POST", "/shops/acme/orders")).toBe("409 item must have 1 to 100 characters");
    expect(await call("c", "GET", "/shops/acme/orders")).toBe('200 ["e","d","c","b","a"]');
    await hosts.waitForLine((line) => line.startsWith('receipt {"tenant":"acme","item":"a"'), "the last receipt");

    const streams = await Promise.all(Array.from("abcde", (name) => fetch(urlOf(name, "/shops/acme/live"))));
    const deletion = call("d", "DELETE", "/shops/acme");
    const racing = Array.from("abcde".repeat(4), (name) => call(name, "POST", "/shops/acme/orders?item=racing"));
    expect(await deletion).toBe("204 ");
    for (const response of await Promise.all(racing)) expect(response).toMatch(/^(200 |404 there is no such tenant|504 )/);
    for (const stream of streams) expect(await stream.text()).toMatch(/^(data: \d+\n\n)+$/);
    for (const name of "abcde") expect(await call(name, "GET", "/shops/acme/orders")).toBe("404 there is no such tenant");
    expect(await call("e", "DELETE", "/shops/acme")).toBe("404 there is no such tenant");
    expect(await call("b", "PUT", "/shops/acme")).toMatch(/^200 /);
    expect(await call("c", "POST", "/shops/acme/orders?item=new")).toBe("200 1");
  } finally {
    // A SIGKILL would leave the hosts running.
    hosts.kill("SIGTERM");
    await hosts.ended;
  }
  expect(hosts.end?.code).toBe(0);
});
