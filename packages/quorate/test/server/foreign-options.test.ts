/** Earlier releases ignored `auth` and `gateway`, so a program that passes its whole configuration may have its own. */
import { expect, onTestFinished, test } from "vitest";
import { readOptions } from "../../src/embedded/given-options.js";
import { openSingle } from "./single.js";

test.each<object>([
  { auth: "hunter2" },
  { auth: true },
  { auth: { jwt: "hunter2" } },
  { auth: { jwt: { algorithm: "HS256", secret: "hunter2" } } },
  { auth: { verify: () => true } },
  { AUTH: "hunter2" },
])("openStore warns about %j without showing it", (keys) => {
  const { options, warnings } = readOptions({ directory: "data", ...keys });
  expect([options, warnings]).toEqual([{ directory: "data" }, [expect.stringContaining("auth")]]);
  expect(warnings.join()).not.toContain("hunter2");
});

test("openServer warns about the application's keys, but rejects wrong settings that are meant for it", async () => {
  const warnings: string[] = [];
  const foreign = { auth: { jwt: "hunter2" }, gateway: "https://hunter2@payments.example.com" };
  const single = await openSingle(true, foreign as never, { warn: (message) => warnings.push(message) });
  onTestFinished(() => single.close());
  expect(warnings.join()).toMatch(/auth is ignored.*gateway is ignored/);
  expect(warnings.join()).not.toContain("hunter2");
  await expect(openSingle(true, { auth: { certificateUsers: "no" as never } })).rejects.toThrow("auth.certificateUsers is");
});
