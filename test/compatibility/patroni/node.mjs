// Installs Patroni, and runs one Patroni process with its PostgreSQL server. PostgreSQL refuses to run as root, so root runs both as
// the user nobody.
import { execFile, spawn, spawnSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { chownSync, cpSync, existsSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { homedir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";

export const PATRONI_VERSION = "4.1.5";
const PACKAGES = [`patroni[etcd3]==${PATRONI_VERSION}`, "psycopg[binary]==3.3.11"];
export const LEADER_KEY = "/service/suite/leader";
/** Patroni's minimum. */
export const LEADER_TTL_MS = 20_000;

const PASSWORD = randomUUID();
const NOBODY = 65_534;
const IS_ROOT = process.getuid?.() === 0;
const IDENTITY = IS_ROOT ? { uid: NOBODY, gid: NOBODY } : {};
/** Root's own Python may be in its home directory, which nobody else can read. */
const PYTHON = IS_ROOT ? "/usr/bin/python3" : "python3";

/** @typedef {{ readonly packages: string, readonly postgres: string, readonly postgresVersion: string }} Installation */

/** Returns null if the command fails. @param {string} command @param {readonly string[]} words */
function outputOf(command, words) {
  const { status, stdout } = spawnSync(command, words, { encoding: "utf8" });
  return status === 0 ? stdout.trim() : null;
}

/**
 * Returns the reason if something is missing.
 * @param {string} [postgres] the directory of PostgreSQL's programs @returns {Installation | string}
 */
export function installPatroni(postgres = outputOf("pg_config", ["--bindir"]) ?? "") {
  const postgresVersion = /\d[\d.]*/.exec(outputOf(join(postgres, "postgres"), ["--version"]) ?? "")?.[0];
  if (postgres === "" || postgresVersion === undefined)
    return "PostgreSQL's server is not installed (Debian: postgresql), or pass the directory of its programs as --postgres";
  const python = outputOf(PYTHON, ["-c", "import sys; print(sys.executable); print(sys.implementation.cache_tag)"]);
  if (python === null) return `${PYTHON} is not installed`;
  const [executable = "", tag] = python.split("\n");
  const cache = join(process.env["XDG_CACHE_HOME"] ?? join(homedir(), ".cache"), "quorate");
  const packages = join(cache, `patroni-${PATRONI_VERSION}-${tag}`);
  if (!existsSync(packages)) {
    const partial = `${packages}.${process.pid}`;
    const pip = ["-m", "pip", "--python", executable, "install", "--quiet", "--target", partial, ...PACKAGES];
    if (spawnSync("python3", pip, { stdio: "inherit" }).status !== 0) {
      rmSync(partial, { recursive: true, force: true });
      return `pip could not install ${PACKAGES.join(" ")}`;
    }
    renameSync(partial, packages);
  }
  return { packages, postgres, postgresVersion: `PostgreSQL ${postgresVersion}` };
}

/** Makes `home` and the packages accessible to the user that runs Patroni. @param {Installation} installation @param {string} home */
export function prepareHome({ packages, postgres }, home) {
  if (!IS_ROOT) return { home, packages, postgres };
  chownSync(home, NOBODY, NOBODY);
  cpSync(packages, join(home, "packages"), { recursive: true });
  return { home, packages: join(home, "packages"), postgres };
}

export class PatroniNode {
  /** The last few thousand characters that Patroni and PostgreSQL have written. */
  log = "";
  /** @type {import("node:child_process").ChildProcess | null} */
  #patroni = null;
  #shared;
  #apiAddress;
  #port;
  #atExit = () => this.#signal();

  /**
   * @param {string} name @param {readonly number[]} ports for Patroni's API and for PostgreSQL
   * @param {ReturnType<typeof prepareHome> & { user: { name: string, password: string }, hosts: string[] }} shared
   */
  constructor(name, [apiPort, port], shared) {
    this.name = name;
    this.#shared = shared;
    this.#apiAddress = `127.0.0.1:${apiPort}`;
    this.#port = String(port);
  }

  start() {
    const { home, packages } = this.#shared;
    const file = join(home, `${this.name}.yaml`);
    writeFileSync(file, JSON.stringify(this.#configuration()));
    const env = { PATH: process.env["PATH"], HOME: home, PYTHONPATH: packages, LC_ALL: "C" };
    this.#patroni = spawn(PYTHON, ["-m", "patroni", file], { ...IDENTITY, cwd: home, env, stdio: ["ignore", "pipe", "pipe"] });
    for (const output of [this.#patroni.stdout, this.#patroni.stderr])
      output?.setEncoding("utf8").on("data", (/** @type {string} */ text) => {
        this.log = (this.log + text).slice(-6000);
      });
    process.prependListener("exit", this.#atExit);
  }

  /** Kills Patroni and PostgreSQL as a power failure would, so that the leader lock has to expire. */
  async kill() {
    const patroni = this.#patroni;
    if (patroni === null) return;
    // PostgreSQL's processes inherit the pipes, so this waits for all of them.
    const closed = patroni.stderr?.closed === true ? null : once(patroni, "close");
    this.#signal();
    await closed;
  }

  /** Asks Patroni's health check for a role. @param {"primary" | "replica"} role */
  async is(role) {
    const response = await fetch(`http://${this.#apiAddress}/${role}`, { signal: AbortSignal.timeout(5000) });
    await response.arrayBuffer();
    return response.ok;
  }

  /** @param {string} statement */
  async sql(statement) {
    const words = ["-XAtq", "-h", "127.0.0.1", "-p", this.#port, "-U", "postgres", "-c", statement];
    const { stdout } = await promisify(execFile)(join(this.#shared.postgres, "psql"), words, {
      env: { PGPASSWORD: PASSWORD },
      timeout: 20_000,
    });
    return stdout.trim();
  }

  #signal() {
    this.#patroni?.kill("SIGKILL");
    this.#patroni = null;
    process.off("exit", this.#atExit);
    try {
      const pid = Number.parseInt(readFileSync(join(this.#shared.home, this.name, "postmaster.pid"), "utf8"), 10);
      // An immediate shutdown: no checkpoint is written, but the server ends its children and frees its shared memory.
      if (pid > 0) process.kill(pid, "SIGQUIT");
    } catch {
      // PostgreSQL is not running.
    }
  }

  #configuration() {
    const { home, postgres, user, hosts } = this.#shared;
    const address = `127.0.0.1:${this.#port}`;
    return {
      scope: "suite",
      name: this.name,
      restapi: { listen: this.#apiAddress, connect_address: this.#apiAddress },
      etcd3: { hosts, username: user.name, password: user.password },
      watchdog: { mode: "off" },
      bootstrap: {
        dcs: { ttl: LEADER_TTL_MS / 1000, loop_wait: 2, retry_timeout: 9, postgresql: { use_pg_rewind: true } },
        initdb: [{ encoding: "UTF8" }, "data-checksums", "no-sync"],
      },
      postgresql: {
        listen: address,
        connect_address: address,
        data_dir: join(home, this.name),
        bin_dir: postgres,
        pgpass: join(home, `${this.name}.pgpass`),
        authentication: {
          superuser: { username: "postgres", password: PASSWORD },
          replication: { username: "replicator", password: PASSWORD },
        },
        pg_hba: ["host all all 127.0.0.1/32 md5", "host replication all 127.0.0.1/32 md5"],
        parameters: { unix_socket_directories: "", shared_buffers: "16MB" },
        basebackup: { checkpoint: "fast" },
      },
    };
  }
}
