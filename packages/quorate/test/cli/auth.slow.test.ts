/** `quorate user`, `role` and `auth`, and how the other commands log in, against a real server. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { Readable } from "node:stream";
import { GENEROUS_MS, Processes } from "@quorate/test-support";
import { expect, onTestFinished, test } from "vitest";
import { authCommand } from "../../src/cli/auth/run.js";
import { kvCommand } from "../../src/cli/kv/run.js";
import { locks } from "../../src/cli/locks/run.js";
import { MemberAccess } from "../../src/cli/member/access.js";
import { memberCommand } from "../../src/cli/member/member.js";
import { offlineCommand } from "../../src/cli/offline/run.js";
import { type Actions, run } from "../../src/cli/program.js";
import { status } from "../../src/cli/status/run.js";
import { Auth } from "../../src/protocol/gen/auth_pb.js";
import { MEMBERS_PATH } from "../../src/server/http/members/paths.js";
import { QUORATE, ROOT, SecuredCluster } from "../client/secured.js";
import { NO_ACTIONS } from "./no-actions.js";

const AS_ROOT = "--user root:root-secret";

interface Surroundings {
  readonly environment?: Readonly<Record<string, string>>;
  /** What the user types at the prompts. Without it, there is no terminal. */
  readonly typed?: readonly string[];
  readonly input?: string;
}

/** Returns a function that runs a command line, and resolves with its exit code and everything that it printed. */
function commandLine({ endpoints }: { readonly endpoints: readonly string[] }) {
  return async (line: string, { environment = {}, typed, input = "" }: Surroundings = {}): Promise<string> => {
    let out = "";
    const write = (text: string | Uint8Array): void => {
      out += Buffer.from(text).toString();
    };
    const print = (text: string): void => write(`${text}\n`);
    const printed = (text: string): number => {
      write(text);
      return 0;
    };
    const answers = [...(typed ?? [])];
    const askPassword = typed && (async () => answers.shift() ?? "");
    const standardInput = Readable.from([Buffer.from(input)]);
    const actions: Actions = {
      ...NO_ACTIONS,
      auth: async (settings) => printed(await authCommand(settings, { askPassword, standardInput })),
      kv: (settings) =>
        kvCommand(settings, { write: async (bytes) => write(bytes), standardInput, isTerminal: false, prompt: print }),
      locks: async (settings) => printed(await locks(settings)),
      member: (settings) => memberCommand(settings, { print, redraw: null, nowMs: () => performance.now() }),
      offline: (command) =>
        offlineCommand(command, {
          print,
          warn: print,
          ask: null,
          showProgress: print,
          isTerminal: false,
          write: null,
          inform: print,
          catchSignals: () => new Promise(() => {}),
        }),
      status: (settings) => status(settings, print),
    };
    const variables = { QUORATE_ENDPOINTS: endpoints.join(), ...environment };
    const code = await run(line.split(" "), actions, { out: write, error: write, askPassword }, variables);
    expect(out).not.toContain("-secret");
    return `${code} ${out.trimEnd()}`;
  };
}

function temporaryPath(): string {
  const processes = new Processes();
  onTestFinished(() => processes.endAll());
  return join(processes.folder(), "file");
}

test("manages users, roles and authentication", async () => {
  const quorate = commandLine(await SecuredCluster.start(QUORATE));
  expect(await quorate("auth enable")).toMatch(/^1 .*create it first with quorate user add root$/);
  expect(await quorate("user add root")).toMatch(/^2 .*no terminal.*--new-password-file/);
  expect(await quorate("user add root", { typed: ["root-secret", "typo"] })).toMatch(/^2 .*the passwords differ/);
  expect(await quorate("user add root", { typed: ["root-secret", "root-secret"] })).toBe("0 User root created");
  expect(await quorate("auth enable")).toBe("0 Authentication Enabled");
  const steps: readonly (readonly [string, string | RegExp])[] = [
    ["auth status --json", /^0 \{"enabled":true,"authRevision":\d+\}$/],
    ["user add ann:a:b-secret", "0 User ann created"],
    ["user add ann:other", /^1 .*the user ann already exists: use quorate user passwd/],
    ["user add web --no-password --json", '0 {"user":"web"}'],
    [`user add long:${"x".repeat(73)}`, /^2 .*at most 72 bytes$/],
    ["user grant-role ann app", /^1 .*the role app does not exist: see quorate role list$/],
    ["role add app", "0 Role app created"],
    ["role grant-permission app all app/", /^2 .*must be read, write or readwrite$/],
    ["role grant-permission app read b a", /^1 .*the range is empty/],
    ["role grant-permission app readwrite app/ --prefix --recipes", "0 Role app updated"],
    ["role get app --json", /"key":"_quorate\/jobs\/app\/".*"key":"_quorate\/once\/app\/".*"key":"_quorate\/semaphores\/app%2F"/],
    ["role revoke-permission app app/ --prefix --recipes", /^0 Permission of .* is revoked from role app/],
    ["role grant-permission app readwrite app/ --prefix", "0 Role app updated"],
    ["role revoke-permission app app/ --prefix --recipes", /^1 .*has no permission for exactly \[_quorate/],
    ["role grant-permission app read x --from-key", "0 Role app updated"],
    ["role grant-permission app write k", "0 Role app updated"],
    ["role get app", /^0 Role app\nKV Read:\n {2}\[app\/, app0\) \(prefix app\/\)\n {2}\[x, <open ended>\nKV Write:\n.*\n {2}k$/],
    ["user grant-role ann app", "0 Role app is granted to user ann"],
    ["user get ann --detail", /^0 User: ann\nRoles: app\n\nRole app\n/],
    ["user list", "0 ann\nroot\nweb"],
    ["role list --json", '0 {"roles":["app","root"]}'],
    ["user delete root", /^1 .*required while authentication is enabled/],
    ["user delete web", "0 User web deleted"],
  ];
  for (const [line, expected] of steps) {
    const result = await quorate(`${line} ${AS_ROOT}`);
    if (typeof expected === "string") expect(result, line).toBe(expected);
    else expect(result, line).toMatch(expected);
  }
  expect(await quorate("put app/a 1 --user ann:a:b-secret")).toBe("0 OK");
  expect(await quorate("user list --user ann:a:b-secret")).toMatch(/^1 .*log in as a user who has the root role$/);
  expect(await quorate(`user passwd ann --interactive=false ${AS_ROOT}`, { input: "new-secret\r\n" })).toBe("0 Password updated");
  expect(await quorate(`user revoke-role ann app ${AS_ROOT}`)).toBe("0 Role app is revoked from user ann");
  expect(await quorate("put app/a 1 --user ann:new-secret")).toMatch(/^1 .*permission denied.*grant the user a role/);
  expect(await quorate(`role delete app ${AS_ROOT}`)).toBe("0 Role app deleted");
  expect(await quorate(`auth disable ${AS_ROOT}`)).toBe("0 Authentication Disabled");
  expect(await quorate(`put app/a 1 ${AS_ROOT}`)).toBe("0 OK");
});

test("every kind of command logs in, and says what to do if it cannot", async () => {
  const quorate = commandLine(await SecuredCluster.withApp(QUORATE));
  for (const line of ["get a", "status", "locks", "alarm list", "member list", "member wait", `backup ${temporaryPath()}`]) {
    expect(await quorate(line), line).toMatch(/^1 .*requires authentication: log in with --user, or set QUORATE_USER/);
    expect(await quorate(`${line} --user root:wrong-secret`), line).toMatch(/^1 .*the user name or the password is wrong/);
    expect(await quorate(`${line} ${AS_ROOT}`), line).toMatch(/^0 /);
  }
  expect(await quorate("member wait --user app:app-secret")).toMatch(/^1 .*log in as a user who has the root role$/);
});

test("takes the password from a file, the environment or a prompt", async () => {
  const quorate = commandLine(await SecuredCluster.withApp(QUORATE));
  const path = temporaryPath();
  const withFile = (content: string | Uint8Array): Promise<string> => {
    writeFileSync(path, content);
    return quorate(`put app/a 1 --user app --password-file ${path}`, { environment: { QUORATE_PASSWORD: "overridden" } });
  };
  for (const content of ["app-secret", "app-secret\n", "\uFEFFapp-secret\r\n", Buffer.from("\uFEFFapp-secret\r\n", "utf16le")])
    expect(await withFile(content)).toBe("0 OK");
  const put = (environment: Record<string, string>, typed?: string[]) =>
    quorate("put app/a 1", { environment, ...(typed && { typed }) });
  expect(await put({ QUORATE_USER: "app", QUORATE_PASSWORD_FILE: path })).toBe("0 OK");
  expect(await put({ QUORATE_USER: "app\r", QUORATE_PASSWORD: "app-secret\r" })).toBe("0 OK");
  expect(await put({ QUORATE_USER: "app:app-secret" })).toBe("0 OK");
  expect(await put({ QUORATE_USER: "app" }, ["app-secret"])).toBe("0 OK");
  expect(await quorate("put app/a 1 --user app")).toMatch(/^2 .*no terminal to ask for it: use --password-file/);
  expect(await put({ QUORATE_USER: "app" })).toMatch(/^2 .*set QUORATE_PASSWORD, or remove QUORATE_USER/);
  expect(await put({ QUORATE_USER: ":app-secret" })).toMatch(/^2 .*QUORATE_USER has no user name/);
  expect(await withFile("\n")).toMatch(/^2 .*which is empty/);
  expect(await withFile("app\napp-secret\n")).toMatch(/^2 .*which has several lines/);
  expect(await quorate(`get a --password-file ${path}`)).toMatch(/^2 .*--password-file needs a user/);
  expect(await quorate(`get a --user app --password-file ${path}.missing`)).toMatch(/^2 .*does not exist/);
  // A command that needs no server asks for no password.
  expect(await quorate(`backup --check ${path}`, { environment: { QUORATE_USER: "app" } })).not.toMatch(/password/);
});

test("member commands send the password only to the given endpoints, not to an advertised one", async () => {
  const other = await SecuredCluster.start(QUORATE);
  await other.addUser("root", "another-secret", []);
  await other.rpc(Auth.method.authEnable, {});
  const { endpoints } = await SecuredCluster.withApp(QUORATE);
  const access = new MemberAccess({ endpoints, auth: ROOT });
  const ask = (endpoint = "") => access.request(endpoint, MEMBERS_PATH, null, GENEROUS_MS);
  expect((await ask(endpoints[0])).status).toBe(200);
  // A login at the other cluster would have failed with a wrong password.
  await expect(ask(other.endpoints[0])).rejects.toThrow("it rejected the token");
});

test("a password in the wrong place is not repeated in the error", async () => {
  const quorate = commandLine({ endpoints: ["127.0.0.1:1"] });
  expect(await quorate("get a --user app --password=app-secret")).toMatch(/^2 .*unknown option '--password'/);
  expect(await quorate("get a --endpoints http://app:app-secret@127.0.0.1:1")).toMatch(/^2 .*contains credentials.*--user/);
});

test("member commands send no token to this machine if a remote node advertises a loopback URL", async () => {
  const { endpoints } = await SecuredCluster.start(QUORATE);
  const access = new MemberAccess({ endpoints: ["remote.invalid:2379"], auth: { token: "token" } });
  await expect(access.request(endpoints[0] ?? "", MEMBERS_PATH, null, GENEROUS_MS)).rejects.toThrow("the token is not sent");
});
