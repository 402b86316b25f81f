/** Gateways and servers as real processes, in a directory that a janitor removes with them. */
import { spawn } from "node:child_process";
import type { ChildProcess } from "node:child_process";
import { once } from "node:events";
import { chmodSync, mkdirSync, mkdtempSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { freePort, Guest, Janitor, programArguments, run, testbedVariable } from "@cfs/testkit";
import type { CommandResult } from "@cfs/testkit";
import { buildC } from "@cfs/testkit/posix";

/** For `expect.poll`. */
export const patiently = { timeout: 90_000, interval: 100 };

export function libnfsLoad(): string {
  return buildC({ name: "nfs-load", sources: [join(import.meta.dirname, "src/load.c")], flags: ["-lnfs"] });
}

export class Service {
  readonly port: number;
  output = "";
  log = "";
  readonly #words: readonly string[];
  readonly #env: NodeJS.ProcessEnv;
  #child: ChildProcess | null = null;

  constructor(words: readonly string[], env: NodeJS.ProcessEnv, port: number) {
    this.#words = words;
    this.#env = env;
    this.port = port;
  }

  get pid(): number {
    return this.#child?.pid ?? NaN;
  }

  /** Resolves at the first output. */
  start(): Promise<this> {
    const child = spawn("env", this.#words, { env: this.#env, detached: true, stdio: ["ignore", "pipe", "pipe"] });
    this.#child = child;
    this.output = "";
    child.stderr.on("data", (bytes) => (this.log += String(bytes)));
    child.stdout.on("data", (bytes) => (this.output += String(bytes)));
    return new Promise((resolve, reject) => {
      child.stdout.once("data", () => resolve(this));
      child.once("close", (code) => reject(new Error(`it ended with ${code}: ${this.log}`)));
    });
  }

  /** Returns the exit code. */
  async stop(signal: NodeJS.Signals = "SIGTERM"): Promise<number | null> {
    if (this.#child?.kill(signal) === true) await once(this.#child, "exit");
    return this.#child?.exitCode ?? null;
  }

  async crash(): Promise<void> {
    await this.stop("SIGKILL");
    await this.start();
  }
}

export class Site {
  readonly base: string = mkdtempSync(join(tmpdir(), "cfs-nfs-"));
  readonly env: NodeJS.ProcessEnv = {
    ...process.env,
    HOME: this.base,
    XDG_STATE_HOME: "",
    [testbedVariable]: this.base,
  };
  readonly #janitor = new Janitor(this.base);
  readonly #guests: Guest[] = [];
  #inside: string[] = [];

  constructor() {
    chmodSync(this.base, 0o755);
  }

  /** Moves the site to a network of its own, where it can have the ports 111 and 2049. */
  async isolate(): Promise<void> {
    await this.must("ip", "netns", "add", basename(this.base));
    this.#inside = ["nsenter", `--net=/run/netns/${basename(this.base)}`];
    await this.must("ip", "link", "set", "lo", "up");
  }

  directory(name: string): string {
    const path = join(this.base, name);
    mkdirSync(path, { recursive: true });
    return path;
  }

  run(...words: string[]): Promise<CommandResult> {
    return run("env", [...this.#inside, ...words], { env: this.env, timeoutMs: 120_000 });
  }

  async must(...words: string[]): Promise<string> {
    const { code, stdout, stderr } = await this.run(...words);
    if (code !== 0) throw new Error(`${words.join(" ")} ended with ${code}: ${stdout}${stderr}`);
    return stdout;
  }

  cfs(...args: string[]): Promise<string> {
    return this.must(process.execPath, ...programArguments(args));
  }

  /** `before` are words in front of the program, such as setpriv. */
  start(args: readonly string[], port: number, before: readonly string[] = []): Promise<Service> {
    return this.service([...before, process.execPath, ...programArguments(args)], port);
  }

  service(words: readonly string[], port: number): Promise<Service> {
    return new Service([...this.#inside, ...words], this.env, port).start();
  }

  async server(): Promise<Service> {
    const port = await freePort();
    return this.start(["server", "start", "--data", this.directory("drive"), "--listen", `127.0.0.1:${port}`, "--json"], port);
  }

  async gateway(config: object, before: readonly string[] = []): Promise<Service> {
    const port = this.#inside.length > 0 ? 2049 : await freePort();
    const file = join(this.base, `gateway-${port}.yaml`);
    writeFileSync(file, JSON.stringify({ listen: port, ...config }));
    return this.start(["gateway", "nfs", "--config", file], port, before);
  }

  /** A client machine with the services that the locks of NFSv3 need. */
  async guest(): Promise<Guest> {
    const guest = await Guest.boot({ modules: ["nfsv3", "nfsv4"], namespace: basename(this.base) });
    this.#guests.push(guest);
    await guest.must("mkdir -p /run/rpcbind /var/lib/nfs/sm /var/lib/nfs/sm.bak; rpcbind; rpc.statd");
    return guest;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#guests.map((guest) => guest.close()));
    await this.#janitor.clean();
    if (this.#inside.length > 0) await this.run("ip", "netns", "delete", basename(this.base));
  }
}
