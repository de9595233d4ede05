import { generateKeyPairSync } from "node:crypto";
import { expect, test } from "vitest";
import { checkServerOptions } from "../../src/server/index.js";

const key = generateKeyPairSync("ed25519").privateKey.export({ type: "pkcs8", format: "pem" }).toString();
const member = { name: "a", cluster: "a=127.0.0.1:2380", directory: "unused" };

function errorOf(options: object): Error {
  try {
    checkServerOptions({ ...member, ...options });
  } catch (error) {
    return error as Error;
  }
  throw new Error("the options were accepted");
}

test.each([
  ["clientTls.keyFile as a string", { clientTls: { certFile: "a.crt", keyFile: key } }],
  ["clientTls.keyFile as a Buffer", { clientTls: { certFile: "a.crt", keyFile: Buffer.from(key) } }],
  ["peerTls.keyFile", { peerTls: { certFile: "a.crt", keyFile: key, trustedCaFile: "ca.crt" } }],
  ["auth.jwt.privateKeyFile", { auth: { jwt: { algorithm: "EdDSA", privateKeyFile: key } } }],
])("a private key that is passed in place of its path stays out of the error: %s", (_name, options) => {
  const error = errorOf(options);
  expect(error.message).toMatch(/the path of/);
  expect(error.message).not.toContain("PRIVATE KEY");
  expect(error).not.toHaveProperty("value");
});
