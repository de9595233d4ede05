/** Passwords in real `quorate` processes: the prompt on a terminal, and the environment of a locked command. Needs a build. */
import { spawn, spawnSync } from "node:child_process";
import { CLI, Processes, until } from "@quorate/test-support";
import { expect, onTestFinished, test } from "vitest";
import { QUORATE, SecuredCluster } from "../client/secured.js";

const hasScript = spawnSync("script", ["--version"], { encoding: "utf8" }).stdout?.includes("util-linux") === true;
if (!hasScript) console.log("the prompt's test needs script from util-linux");

test.each([{ QUORATE_USER: "app", QUORATE_PASSWORD: "app-secret" }, { QUORATE_USER: "app:app-secret" }])(
  "a locked command does not inherit the password in %j",
  async (variables) => {
    const { endpoints } = await SecuredCluster.withApp(QUORATE);
    const processes = new Processes();
    onTestFinished(() => processes.endAll());
    const command = [process.execPath, "-p", "JSON.stringify(process.env)"];
    const child = processes.node("lock", CLI, ["lock", "app/l", "--endpoints", endpoints.join(), "--", ...command], variables);
    const line = await child.waitForLine((each) => each.startsWith("{"), "the environment");
    expect(JSON.parse(line)).toMatchObject({ QUORATE_USER: "app" });
    expect(line).not.toContain("app-secret");
  },
);

test.skipIf(!hasScript).each([
  ["the terminal", "", " typed"],
  ["a pipe", "printf typed | ", ""],
])("the prompt does not echo if standard input is %s", async (_what, before, after) => {
  const cluster = await SecuredCluster.withApp(QUORATE);
  const line = `${before}"$NODE" "$CLI" put --user app --endpoints ${cluster.endpoints.join()} app/a${after}`;
  const child = spawn("script", ["-qec", line, "/dev/null"], {
    env: { PATH: process.env["PATH"], NODE: process.execPath, CLI },
  });
  onTestFinished(() => void child.kill());
  let screen = "";
  child.stdout.on("data", (chunk: Buffer) => {
    screen += chunk.toString();
  });
  const shows = (text: string): Promise<void> =>
    until(
      () => screen.includes(text),
      () => `${text} in ${screen}`,
    );
  await shows("Password of app: ");
  child.stdin.write("app-secrez\x7ft\r");
  await shows("OK");
  expect(screen).not.toContain("secre");
  expect(await cluster.connect({ user: "app", password: "app-secret" }).get("app/a")).toBe("typed");
});
