/**
 * A cluster as an operator installs it: each server and each mount has a host and a certificate of
 * its own, and all connections use TLS.
 *
 * The site reads from the logs who serves and who votes. That works in every partition, and it
 * starts no process while a test measures.
 */
import { spawnSync } from "node:child_process";
import { chmodSync, cpSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, realpathSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { Janitor, run, tail, testbedVariable, TestDrive } from "@cfs/testkit";
import type { CommandResult, DriveKind } from "@cfs/testkit";
import { isLong, whySkipped } from "../settings.ts";
import { Network } from "./network.ts";
import type { Host } from "./network.ts";
import { Server, thisProgram } from "./server.ts";

export const testTimeoutMs: number = isLong || "CFS_CRASH_ROUNDS" in process.env ? 7_200_000 : 600_000;
/** A test fails when the cluster needs longer for one step. It is generous for loaded machines. */
const patienceMs = 90_000;
const driveBytes = 8 * 2 ** 30;

export function isSkipped(): boolean {
  const { status } = spawnSync("unshare", ["--net", "nft", "add table ip faults"]);
  if (status !== 0) console.warn("a cluster in trouble is not tested: that needs root, network namespaces and nft");
  return status !== 0 || whySkipped("a cluster in trouble") !== null;
}

export interface Mount {
  readonly host: Host;
  readonly path: string;
  /** Mounts again, so that nothing is cached. `named`: the servers that the command names. */
  remount(named?: readonly Server[]): Promise<void>;
  /** Runs a command of cfs on its host, and returns the output whatever the exit code is. */
  cfs(...args: string[]): Promise<string>;
  /** How often its log has this message about the server. */
  logged(message: string, server: Server): number;
}

export class Site {
  readonly base: string;
  readonly network: Network;
  readonly servers: Server[] = [];
  driveKind: DriveKind = "directory";
  /** Each epoch takes time for each shard. */
  readonly shardCount: number = isLong ? 256 : 32;
  /** New servers get these flags. */
  flags: readonly string[] = [];
  /** New servers and mounts run it. */
  program: readonly string[] = thisProgram;

  constructor(base: string, network: Network) {
    this.base = base;
    this.network = network;
  }

  #environmentOf({ address }: Host): NodeJS.ProcessEnv {
    const home = join(this.base, `home-${address}`);
    mkdirSync(home);
    return { ...environmentOf(this.base), HOME: home };
  }

  async #newServer(): Promise<Server> {
    const host = await this.network.addHost();
    const server = new Server(
      host,
      await TestDrive.make(this.base, `server-${host.address}`, this.driveKind, driveBytes),
      this.#environmentOf(host),
    );
    server.program = this.program;
    return server;
  }

  /** Runs a command on the first host, where `cfs server init` has left the admin's certificate. */
  admin<Result>(...args: string[]): Promise<Result> {
    return (this.servers[0] as Server).cfs(...args);
  }

  async #token(...flags: string[]): Promise<string> {
    return (await this.admin<{ token: string }>("admin", "token", "create", ...flags)).token;
  }

  /** Adds servers until there are so many. They join at the same time. */
  async growTo(count: number): Promise<void> {
    if (this.servers.length === 0) {
      const first = await this.#newServer();
      await first.start(["init", "--shards", String(this.shardCount), ...this.flags]);
      this.servers.push(first);
    }
    const add = async (): Promise<void> => {
      const server = await this.#newServer();
      await server.start(["join", ...this.flags, "--seed", this.serving.address, "--token", await this.#token("--node")]);
      this.servers.push(server);
    };
    await Promise.all(Array.from({ length: count - this.servers.length }, add));
    if (count > 1) await this.settled();
  }

  async mount(grants: readonly string[] = ["root"], flags: readonly string[] = []): Promise<Mount> {
    const host = await this.network.addHost();
    const environment = this.#environmentOf(host);
    const path = join(this.base, `mount-${host.address}`);
    const cfs = (...args: string[]): Promise<string> => host.must([...this.program, ...args, path], environment);
    mkdirSync(path);
    await cfs(
      "mount",
      ...flags,
      "--log",
      `${path}.log`,
      "--token",
      await this.#token("--client", ...grants.flatMap((grant) => ["--grant", grant])),
    );
    const remount = async (named: readonly Server[] = this.servers): Promise<void> => {
      await cfs("umount");
      await cfs("mount", ...flags, "--log", `${path}.log`, "--server", named.map(({ address }) => address).join());
    };
    const ask = async (...args: string[]): Promise<string> =>
      (await run("nsenter", host.enter([...this.program, ...args]), { env: environment, timeoutMs: patienceMs })).stdout;
    const logged = (message: string, { address }: Server): number =>
      readFileSync(`${path}.log`, "utf8").split(`:"${message}","server":"${address}"`).length - 1;
    return { host, path, remount, cfs: ask, logged };
  }

  /** The server that began to coordinate last. */
  get serving(): Server {
    return this.servers.reduce((one, other) => (epochOf(other) > epochOf(one) ? other : one));
  }

  #reported(field: "voters" | "up"): readonly Server[] {
    const numbers = String(this.serving.logged("all shards have their replicas").at(-1)?.[field]).split(",");
    return this.servers.filter(({ number }) => numbers.includes(String(number)));
  }

  /** The voters beside the coordinator. */
  get followers(): readonly Server[] {
    const { serving } = this;
    return this.#reported("voters").filter((server) => server !== serving);
  }

  /** Followers that vote in all shards. The last voter of six servers shares its seat. */
  get fullFollowers(): readonly Server[] {
    const last = Math.max(...this.#reported("voters").map(({ number }) => number));
    return this.followers.filter(({ number }) => this.servers.length !== 6 || number !== last);
  }

  /**
   * Waits until the coordinator reaches all servers that run, and no replica or leader has to move.
   */
  settled(): Promise<void> {
    return this.until("all shards have their replicas", () => {
      if (epochOf(this.serving, "all shards have their replicas") !== epochOf(this.serving)) return false;
      const up = this.#reported("up");
      return this.servers.every((server) => server.isRunning === up.includes(server));
    });
  }

  async until(what: string, isSo: () => boolean | Promise<boolean>): Promise<void> {
    for (const untilMs = performance.now() + patienceMs; !(await isSo()); await setTimeout(100)) {
      this.checkServers();
      if (performance.now() > untilMs) throw new Error(`this did not happen within ${patienceMs / 1000} s: ${what}`);
    }
  }

  checkServers(): void {
    for (const { hasCrashed, address } of this.servers) if (hasCrashed) throw new Error(`${address} has ended by itself`);
  }

  run(file: string, args: readonly string[]): Promise<CommandResult> {
    return run(file, args, { env: environmentOf(this.base), cwd: this.base, timeoutMs: testTimeoutMs });
  }

  async must(file: string, ...args: string[]): Promise<string> {
    const { code, stdout, stderr } = await this.run(file, args);
    if (code !== 0) throw new Error(`${file} ${args.join(" ")} ended with ${code}: ${stderr}`);
    return stdout;
  }
}

function epochOf(server: Server, message = "this node coordinates"): number {
  return Number(server.logged(message).at(-1)?.["epoch"] ?? 0);
}

function reportLanes({ servers }: Site): void {
  const count = (message: string): number => servers.flatMap((server) => server.logged(message)).length;
  console.log(
    `lanes of servers: ${count("payloads use the fabric")} opened, ${count("payloads use TCP until the fabric works again")} failed`,
  );
}

export function environmentOf(base: string): NodeJS.ProcessEnv {
  return { ...process.env, [testbedVariable]: base };
}

/**
 * Gives an empty site to `body`, and removes it afterwards. A failure shows the ends of the logs.
 */
export async function withSite(body: (site: Site) => Promise<void>): Promise<void> {
  const base = realpathSync(mkdtempSync(join(tmpdir(), "cfs-troubles-")));
  // Some programs act as other users.
  chmodSync(base, 0o755);
  const janitor = new Janitor(base);
  const logs = (): string[] => readdirSync(base).filter((name) => name.endsWith(".log"));
  try {
    const site = new Site(base, await Network.start(environmentOf(base)));
    await body(site);
    site.checkServers();
    if (process.env["CFS_TRANSPORT"] === "fabric") reportLanes(site);
  } catch (reason) {
    const ends = logs().map((name) => `--- ${name}\n${tail(join(base, name), 15)}`);
    throw new Error([String(reason), ...ends].join("\n"), { cause: reason });
  } finally {
    const kept = process.env["CFS_KEEP_LOGS"];
    if (kept !== undefined) for (const name of logs()) cpSync(join(base, name), join(kept, name));
    await janitor.clean();
  }
}
