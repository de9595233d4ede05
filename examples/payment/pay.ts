/**
 * Pays an order once, however many processes try, by using a lock and its fencing token.
 *
 *   node bank.js                run in one terminal
 *   node pay.js 42              run in several other terminals at once
 *
 * ENDPOINTS is the address of the cluster, by default 127.0.0.1:2379, which `npm start` serves. BANK is the address of the bank.
 */
import { connect } from "quorate";

const order = process.argv[2] ?? "42";
const store = connect({ endpoints: process.env["ENDPOINTS"] ?? "127.0.0.1:2379" });
const account = `http://${process.env["BANK"] ?? "127.0.0.1:7500"}/orders/${order}`;

/** A short TTL, so that another process can take over soon after a crash. */
const SOON = { ttlMs: 3000 };

/**
 * Sends a request with the fencing token. The lock excludes other processes, and the token lets the bank reject a request that
 * arrives after this process has lost the lock.
 */
async function ask(method: "GET" | "POST", token: number): Promise<number> {
  const response = await fetch(`${account}?token=${token}`, { method });
  const text = await response.text();
  if (!response.ok) throw new Error(`the bank refuses: ${text}`);
  return Number(text);
}

try {
  await store.lock(
    `orders/${order}`,
    async ({ token, markFinished }) => {
      if ((await ask("GET", token)) > 0) console.log("was paid already");
      else {
        console.log(`pays with token ${token}`);
        // Stands in for slow work. The test pauses the process here.
        await new Promise((resolve) => setTimeout(resolve, Number(process.env["THINK_MS"] ?? 0)));
        await ask("POST", token);
        console.log("paid");
      }
      markFinished();
    },
    SOON,
  );
} catch (error) {
  console.log(`failed: ${error instanceof Error ? error.message : String(error)}`);
  process.exitCode = 1;
}
await store.close();
