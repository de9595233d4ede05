/** Who may resume a TLS session. Only Deno resumes any, so the `certificates` suite has the real handshakes. */
import { readFileSync } from "node:fs";
import { CertificateFolder } from "@quorate/test-support";
import { afterAll, expect, test } from "vitest";
import { certificatesIn } from "../../src/platform/tls/pem.js";
import { VerifiedChains } from "../../src/platform/tls/resumption.js";

const folder = new CertificateFolder();
afterAll(() => folder.remove());
const read = (...all: readonly { readonly certFile: string }[]) =>
  all.flatMap(({ certFile }) => certificatesIn(readFileSync(certFile, "utf8")));
const [root, other] = [folder.authority("root"), folder.authority("other")];
const team = root.below("team");
const caller = team.issue("caller");

function afterFullHandshake(): VerifiedChains {
  const chains = new VerifiedChains();
  expect(chains.admits("full", read(caller, team), read(root, other))).toBe(true);
  return chains;
}

test("only a certificate that passed a full handshake may resume, however often another one tries", () => {
  const chains = afterFullHandshake();
  const stranger = read(team.issue("stranger"), team);
  for (let attempt = 0; attempt < 2; attempt += 1) {
    expect(chains.admits("resumed", stranger, read(root, other))).toBe(false);
    expect(chains.admits("resumed", read(caller, team), read(root, other))).toBe(true);
  }
});

test("a session outlasts changes to unrelated CAs, even to one of the same name", () => {
  const chains = afterFullHandshake();
  const successor = folder.authority("successor", { commonName: "root" });
  for (const authorities of [read(root), read(other, root), read(successor, root, root)])
    expect(chains.admits("resumed", read(caller, team), authorities)).toBe(true);
});

test("a session ends when one of its issuers changes, or is no longer trusted", () => {
  const chains = afterFullHandshake();
  const constrained = { permittedDomain: "team.test" };
  expect(chains.admits("resumed", read(caller, team), read(root.reissue("new-root", constrained)))).toBe(false);
  expect(chains.admits("resumed", read(caller, team.reissue("new-team", constrained)), read(root))).toBe(false);
  expect(chains.admits("resumed", read(caller, team, root), read(other))).toBe(false);
});

test("at the limit, the least recently used certificate must repeat the full handshake", () => {
  const chains = new VerifiedChains(2);
  const [a, b, c] = [read(root.issue("a")), read(root.issue("b")), read(root.issue("c"))];
  const resumes = (chain: typeof a) => chains.admits("resumed", chain, read(root));
  for (const chain of [a, b]) chains.admits("full", chain, read(root));
  expect(resumes(a)).toBe(true);
  // Unrelated certificates in a chain take no further entries.
  for (const chain of [c, [...c, ...read(other)], [...c, ...read(team)]]) chains.admits("full", chain, read(root));
  expect([a, b, c].map(resumes)).toEqual([true, false, true]);
  chains.admits("full", b, read(root));
  expect(resumes(b)).toBe(true);
});
