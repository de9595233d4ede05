/** Every way to start a member, on loopback and beyond it, with each kind of credential and with none. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import {
  CertificateFolder,
  type Child,
  freePorts,
  hasNamespaces,
  inNamespace,
  Processes,
  PUBLIC_HOSTS,
  sampled,
} from "@quorate/test-support";
import { afterAll, describe, expect, test } from "vitest";
import type { ConnectOptions, ServerOptions } from "../../src/index.js";

export interface Options
  extends Pick<ServerOptions, "directory" | "listenPeer" | "listenClient" | "peerTls" | "peerAutoTls" | "clientTls"> {
  readonly name: string;
  readonly cluster: string;
}

/** What starter.mjs gets. */
export interface Request {
  readonly way: string;
  readonly options: Options;
  /** An option that is present but undefined, which JSON cannot express. */
  readonly unset?: string | undefined;
  readonly probe: PeerProbe | ClientProbe;
}

export interface ClientProbe {
  /** The commands to run through the local socket first. */
  readonly setUp?: readonly (readonly string[])[] | undefined;
  /** The first of these that is served decides the outcome. */
  readonly callers: Readonly<Record<string, Omit<ConnectOptions, "endpoints">>>;
}

export interface PeerProbe {
  readonly port: number;
  /** Where to look for the peer port. The first host that accepts a connection decides the outcome. */
  readonly hosts: readonly string[];
  /** The host on which the port should open eventually. */
  readonly awaited?: string;
}

const processes = new Processes();
const folder = new CertificateFolder();
afterAll(async () => {
  await processes.endAll();
  folder.remove();
});

const LIBRARY = ["openRaftNode", "openRaftHost", "openReplica"];
const STORES = ["", " with discover", " with thread", " with shared"].map((variant) => `openStore${variant}`);
const SERVERS = [...STORES, "openServer", "quorate serve"];
const ETCD = "quorate etcd";
const WAYS = [...LIBRARY, ...SERVERS, ETCD];

const [OWN, REMOTE] = PUBLIC_HOSTS;
const HOSTS_FILE = `127.0.0.1 localhost\n127.0.1.1 debian\n${OWN} public\n`;
const secret = "0123456789abcdef".repeat(4);
const peerTls = folder.authority("members").issue("a");

interface Credential {
  readonly options: object;
  readonly unset?: string;
  /** How far the peer port may listen. */
  readonly allows: "nothing" | "loopback" | "everything";
  /** Default: all but `quorate etcd`, which has no flags for it. */
  readonly ways?: readonly string[];
}

const CREDENTIALS: Readonly<Record<string, Credential>> = {
  none: { options: {}, allows: "loopback", ways: WAYS },
  "a secret": { options: { secret }, allows: "everything" },
  certificates: { options: { peerTls }, allows: "everything", ways: WAYS },
  insecure: { options: { insecure: true }, allows: "everything" },
  "optional TLS": { options: { peerTls: { ...peerTls, optional: true } }, allows: "loopback" },
  "optional TLS and insecure": { options: { peerTls: { ...peerTls, optional: true }, insecure: true }, allows: "everything" },
  "automatic TLS": { options: { peerAutoTls: true }, allows: "loopback", ways: [...SERVERS, ETCD] },
  "unset certificates and insecure": { options: { insecure: true }, unset: "peerTls", allows: "loopback" },
  "unset certificates and a secret": { options: { secret }, unset: "peerTls", allows: "nothing" },
  // An empty variable for the secret is always an error.
  "an unset secret": { options: {}, unset: "secret", allows: "loopback", ways: [...LIBRARY, ...STORES, "openServer"] },
};

interface Place {
  readonly own: string;
  readonly peer: string;
  readonly listen?: string;
  /** Whether the port has to listen beyond loopback. */
  readonly isPublic: boolean;
  /** Default: all. */
  readonly credentials?: readonly string[];
}

const FEW = ["none", "a secret"];
const ON_LOOPBACK: Place = { own: "127.0.0.1", peer: "127.0.0.1", isPublic: false };
const IN_NAMESPACE: Readonly<Record<string, Place>> = {
  "a public address": { own: OWN, peer: REMOTE, isPublic: true },
  "a name for a public address": { own: "public", peer: REMOTE, isPublic: true, credentials: FEW },
  "all addresses": { own: "127.0.0.1", peer: "127.0.0.1", listen: "0.0.0.0", isPublic: true, credentials: FEW },
  "a name for loopback, with a remote peer": { own: "debian", peer: REMOTE, isPublic: true },
  "a name for loopback, with a local peer": { own: "debian", peer: "debian", isPublic: false, credentials: FEW },
  "loopback behind a sidecar": { own: OWN, peer: REMOTE, listen: "127.0.0.1", isPublic: false, credentials: FEW },
};

const STARTER = [process.execPath, fileURLToPath(new URL("starter.mjs", import.meta.url))];

function startStarter(isIsolated: boolean): Child {
  const hostsFile = join(processes.folder(), "hosts");
  writeFileSync(hostsFile, HOSTS_FILE);
  const [program = "", ...args] = isIsolated ? inNamespace(STARTER, hostsFile) : STARTER;
  return processes.start("the starter", program, args);
}

async function ask(starter: Child, request: Request): Promise<unknown> {
  starter.send(JSON.stringify(request));
  return JSON.parse(await starter.waitForLine(() => true, "the outcome"));
}

async function checkPeerPort(starter: Child, way: string, place: Place, isIsolated: boolean): Promise<void> {
  for (const [name, { options, unset, allows, ways = [...LIBRARY, ...SERVERS] }] of Object.entries(CREDENTIALS)) {
    if (!ways.includes(way) || place.credentials?.includes(name) === false) continue;
    const [port = 0, peerPort, clientPort] = await freePorts(3);
    const member = {
      name: "a",
      cluster: `a=${place.own}:${port},b=${place.peer}:${peerPort}`,
      directory: processes.folder(),
      ...(place.listen !== undefined && { listenPeer: `${place.listen}:${port}` }),
      ...(!LIBRARY.includes(way) && { listenClient: `127.0.0.1:${clientPort}` }),
    };
    const loopback = (place.listen ?? place.own) === "debian" ? "127.0.1.1" : "127.0.0.1";
    const probe = { port, hosts: isIsolated ? [OWN, loopback] : [loopback], awaited: place.isPublic ? OWN : loopback };
    const outcome = await ask(starter, { way, options: { ...member, ...options }, unset, probe });
    const starts = way === ETCD || allows === "everything" || (allows === "loopback" && !place.isPublic);
    const remedy =
      unset === undefined ? "set (secret|QUORATE_SECRET) .* set (insecure|--insecure-peers)" : "set it, or remove it";
    if (starts) expect.soft(outcome, name).toBe(place.isPublic ? "open" : "loopback");
    else expect.soft(outcome, name).toMatch(new RegExp(`^invalidArgument: .*${remedy}`));
  }
}

const clients = folder.authority("clients");
const clientTls = clients.issue("server", { names: `IP:127.0.0.1,IP:${OWN}` });
const { trustedCaFile, ...withoutCa } = clientTls;
const CLOSED = /serves only health checks and metrics/;

interface ClientCredential extends Omit<Credential, "allows">, Pick<ClientProbe, "setUp"> {
  /** Who is served on loopback, and who beyond it. */
  readonly serves: readonly [string, string | RegExp];
  readonly callers?: ClientProbe["callers"];
}

const CLIENT_CREDENTIALS: Readonly<Record<string, ClientCredential>> = {
  none: { options: {}, serves: ["anyone", CLOSED], ways: [...SERVERS, ETCD] },
  insecureClients: { options: { insecureClients: true }, serves: ["anyone", "anyone"] },
  authentication: {
    options: {},
    setUp: [
      ["user", "add", "root:password"],
      ["auth", "enable"],
    ],
    callers: { anyone: {}, root: { auth: { user: "root", password: "password" } } },
    serves: ["root", "root"],
  },
  "client certificates": {
    options: { clientTls },
    callers: { anyone: { tls: { trustedCaFile } }, holders: { tls: clients.issue("app") } },
    serves: ["holders", "holders"],
    ways: [...SERVERS, ETCD],
  },
  "optional client certificates": { options: { clientTls: { ...clientTls, optional: true } }, serves: ["anyone", CLOSED] },
  "TLS without client certificates": {
    options: { clientTls: withoutCa },
    callers: { anyone: { tls: { trustedCaFile } } },
    serves: ["anyone", CLOSED],
  },
  "unset certificates": {
    options: { insecureClients: true },
    unset: "clientTls",
    serves: ["anyone", /^invalidArgument: .*set it, or remove it/],
  },
};

async function checkClientPort(starter: Child, way: string, host: string): Promise<void> {
  for (const [name, credential] of Object.entries(CLIENT_CREDENTIALS)) {
    const { options, unset, setUp, serves, callers = { anyone: {} }, ways = SERVERS } = credential;
    if (!ways.includes(way)) continue;
    const [peerPort, port] = await freePorts(2);
    const member = {
      name: "a",
      cluster: `a=127.0.0.1:${peerPort}`,
      directory: processes.folder(),
      listenClient: `${host}:${port}`,
    };
    const outcome = await ask(starter, { way, options: { ...member, ...options }, unset, probe: { setUp, callers } });
    const expected = serves[host === OWN && way !== ETCD ? 1 : 0];
    expect.soft(outcome, name).toEqual(typeof expected === "string" ? expected : expect.stringMatching(expected));
  }
}

describe("on loopback", () => {
  const starter = startStarter(false);
  test.each(WAYS)("the peer port of %s", (way) => checkPeerPort(starter, way, ON_LOOPBACK, false));
  test.each([...SERVERS, ETCD])("the client port of %s", (way) => checkClientPort(starter, way, "127.0.0.1"));
});

const canIsolate = hasNamespaces();
let namespace: Child | undefined;

function isolated(): Child {
  namespace ??= startStarter(true);
  return namespace;
}

describe.skipIf(!canIsolate).each(Object.entries(IN_NAMESPACE))("the peer port on %s", (_name, place) => {
  test.each(sampled(WAYS, Object.values(IN_NAMESPACE).indexOf(place)))("%s", (way) =>
    checkPeerPort(isolated(), way, place, true),
  );
});

test.skipIf(!canIsolate).each([...SERVERS, ETCD])("the client port of %s on a public address", (way) =>
  checkClientPort(isolated(), way, OWN),
);

test.skipIf(!canIsolate).each([
  // It is refused even though it would wait forever for an address of its own.
  ["openReplica with a function", /^invalidArgument: .* is not on loopback/],
  ["openRaftNode with its own transport", /^closed$/],
])("%s, at a remote address and without credentials", async (way, outcome) => {
  const options = { name: "a", cluster: "a=192.0.2.99:2380", directory: processes.folder() };
  expect(await ask(isolated(), { way, options, probe: { port: 2380, hosts: [OWN] } })).toMatch(outcome);
});
