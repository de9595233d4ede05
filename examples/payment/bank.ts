/**
 * The resource that the lock in pay.ts protects. This bank does not deduplicate payments, but it checks fencing tokens: it
 * rejects a token that is lower than one it has seen for the same order, because the sender must have lost the lock.
 *
 *   node bank.js        listens on BANK, by default 127.0.0.1:7500
 */
import { createServer } from "node:http";

interface Account {
  paid: number;
  greatestToken: number;
}

const accounts = new Map<string, Account>();

const server = createServer((request, response) => {
  const { pathname, searchParams } = new URL(request.url ?? "/", "http://bank");
  const account = accounts.get(pathname) ?? { paid: 0, greatestToken: 0 };
  const token = Number(searchParams.get("token"));
  if (!(token >= account.greatestToken)) {
    response.writeHead(409).end(`token ${token} is older than ${account.greatestToken}`);
    return;
  }
  // Reads also advance the token, so that an earlier lock holder cannot pay based on an outdated read.
  account.greatestToken = token;
  if (request.method === "POST") account.paid += 1;
  accounts.set(pathname, account);
  response.end(String(account.paid));
});

const [host = "127.0.0.1", port = "7500"] = (process.env["BANK"] ?? "127.0.0.1:7500").split(":");
server.listen(Number(port), host, () => console.log("the bank is open"));
