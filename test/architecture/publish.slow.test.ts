/** The publish workflow's last step and the manual first publication, with the real npm and a mock registry on loopback. */
import { execFile, execFileSync } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { promisify } from "node:util";
import { expect, onTestFinished, test } from "vitest";
import { readText } from "./layout.js";

const TOKEN = "token-of-the-mock";
const VERSION = "1.2.3";
const PUBLISHED = ["@quorate/raft", "quorate"].map((name) => ({ name, access: "public", "dist-tags": { latest: VERSION } }));
const STEP = /^ +run: \|\n(.*?)^ +env:/ms.exec(readText(".github/workflows/publish.yml"))?.[1] ?? "exit 1";

/** `latest` is a version of both packages that the registry already has. */
async function setUp(version = VERSION, latest?: string) {
  const published: { readonly name: string }[] = [];
  const earlier = PUBLISHED.flatMap(({ name }) =>
    latest === undefined ? [] : { name, "dist-tags": { latest }, versions: { [latest]: { name, version: latest } } },
  );
  const server = createServer((request, response) => {
    void text(request).then((body) => {
      if (request.method !== "PUT") {
        const found = [...published, ...earlier].find(({ name }) => decodeURIComponent(request.url ?? "") === `/npm/${name}`);
        return response.writeHead(found === undefined ? 404 : 200).end(JSON.stringify(found ?? {}));
      }
      if (request.headers.authorization !== `Bearer ${TOKEN}`) return response.writeHead(401).end("{}");
      published.push(JSON.parse(body) as { name: string });
      return response.end("{}");
    });
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const registry = `//127.0.0.1:${(server.address() as AddressInfo).port}/npm/`;

  const home = mkdtempSync(join(tmpdir(), "quorate-publish-"));
  onTestFinished(() => {
    server.close();
    rmSync(home, { recursive: true, force: true });
  });
  const tarballs = join(home, "dist/release");
  for (const folder of [tarballs, join(home, "package")]) mkdirSync(folder, { recursive: true });
  for (const { name } of PUBLISHED) {
    writeFileSync(join(home, "package/package.json"), JSON.stringify({ name, version }));
    const file = `${name.replace("@", "").replace("/", "-")}-${version}.tgz`;
    execFileSync("tar", ["czf", join(tarballs, file), "package"], { cwd: home });
  }

  // npm gets none of the user's configuration or credentials, so it knows only the mock. Provenance would need GitHub.
  const env = {
    PATH: process.env["PATH"],
    HOME: home,
    npm_config_globalconfig: join(home, "none"),
    npm_config_registry: `http:${registry}`,
    npm_config_update_notifier: "false",
    GITHUB_REF_NAME: `v${version}`,
  };
  const run = (script: string, cwd: string, token = "") =>
    promisify(execFile)("bash", ["-e", "-c", script], { cwd, env: { ...env, NODE_AUTH_TOKEN: token } });
  return { published, registry, home, tarballs, run };
}

test("the workflow publishes both packages with a token, and does not store the token", async () => {
  const { published, home, tarballs, run } = await setUp();
  await run(STEP, tarballs, TOKEN);
  expect(published).toMatchObject(PUBLISHED);
  expect(readFileSync(join(home, ".npmrc"), "utf8")).not.toContain(TOKEN);
});

test.for([
  ["1.10.0", "1.9.0", "latest"],
  ["1.9.1", "1.10.0", "release-1.9"],
  ["2.0.0-rc.1", "1.10.0", "next"],
] as const)("version %s after %s gets the tag %s", { timeout: 60_000 }, async ([version, latest, tag]) => {
  const { published, tarballs, run } = await setUp(version, latest);
  await run(STEP, tarballs, TOKEN);
  expect(published).toMatchObject(PUBLISHED.map(({ name }) => ({ name, "dist-tags": { [tag]: version } })));
});

test("after the manual first publication, the workflow succeeds without credentials and publishes nothing", async () => {
  const { published, registry, home, tarballs, run } = await setUp();
  const commands = readText("docs/internals/releasing.md").match(/^ *npm publish .*/gm) ?? [];
  // This is what `npm login` writes.
  writeFileSync(join(home, ".npmrc"), `${registry}:_authToken=${TOKEN}\n`);
  await run(commands.join("\n").replaceAll("X.Y.Z", VERSION), home);
  rmSync(join(home, ".npmrc"));
  await run(STEP, tarballs);
  expect(published).toMatchObject(PUBLISHED);
});
