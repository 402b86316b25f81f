/** A gateway as a real process on one of the back ends, and the commands and clients around it. */
import { spawn } from "node:child_process";
import type { ChildProcess } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { S3Server } from "@cfs/object-store/testing";
import { freePort, Janitor, NodeCluster, programArguments, run, testbedVariable } from "@cfs/testkit";
import type { CommandResult } from "@cfs/testkit";
import { onTestFailed } from "vitest";

export type Kind = "memory" | "file" | "s3" | "cluster";
export const MiB: number = 1 << 20;

export class Site {
  readonly base: string = mkdtempSync(join(tmpdir(), "cfs-volumes-"));
  readonly env: NodeJS.ProcessEnv = { ...process.env, [testbedVariable]: this.base, PATH: `${process.env["PATH"]}:/usr/sbin` };
  readonly #stack = new AsyncDisposableStack();
  readonly #janitor = new Janitor(this.base);
  /** The options that say where the volumes are. */
  store: string[] = [];
  /** The program of an earlier release, which then runs the gateway. */
  release: string | null = null;
  cluster: NodeCluster | null = null;
  s3: S3Server | null = null;
  gateway: ChildProcess | null = null;
  port = 0;
  apiPort = 0;
  log = "";

  static async open(kind: Kind, nodes = 1): Promise<Site> {
    const site = new Site();
    onTestFailed(() => console.error(site.log.slice(-4_000)));
    if (kind === "cluster") {
      site.cluster = site.#stack.use(await NodeCluster.start({ nodes }));
      site.store = ["--server", site.cluster.nodes.map(({ address }) => address).join()];
    } else if (kind !== "memory") site.store = ["--dir", site.path("volumes")];
    if (kind === "s3") {
      site.s3 = site.#stack.use(await S3Server.start());
      Object.assign(site.env, site.s3.env);
      site.store.push("--s3", `s3://${site.s3.bucket}/disks`, "--s3-endpoint", site.s3.endpoint);
    }
    return site;
  }

  path(name: string): string {
    return join(this.base, name);
  }

  uri(exportName: string): string {
    return `nbd://127.0.0.1:${this.port}/${exportName}`;
  }

  /** Starts `cfs ARGS`, and waits for its first output. */
  async spawn(args: readonly string[]): Promise<ChildProcess> {
    const [file, words] = this.release === null ? [process.execPath, programArguments(args)] : [this.release, args];
    const child = spawn(file, words, { env: this.env, stdio: ["ignore", "pipe", "pipe"] });
    child.stderr.on("data", (text) => (this.log += String(text)));
    await new Promise((resolve, reject) => {
      child.stdout.on("data", resolve);
      child.once("close", () => reject(new Error(`cfs ${args.join(" ")} ended:\n${this.log.slice(-2_000)}`)));
    });
    return child;
  }

  async start(...flags: string[]): Promise<void> {
    [this.port, this.apiPort] = await Promise.all([freePort(), freePort()]);
    const store = this.store.length > 0 ? this.store : ["--memory", "1G"];
    this.gateway = await this.spawn(["gateway", "nbd", ...store, "--listen", String(this.port), "--api", String(this.apiPort), ...flags]);
  }

  /** Returns the exit code. */
  async stop(signal: NodeJS.Signals): Promise<unknown> {
    return this.gateway?.kill(signal) === true ? (await once(this.gateway, "close"))[0] : null;
  }

  /** Takes from a killed gateway what it would lose with its machine. */
  async loseKeptChanges(): Promise<void> {
    const [flag, server = ""] = this.store;
    const script = 'for file in /dev/shm/cfs-*/*.kept; do head -c 4096 "$file" | grep -qaF "$0" && rm "$file"; done';
    if (flag === "--server") await this.run("sh", "-c", script, server);
  }

  run(program: string, ...args: string[]): Promise<CommandResult> {
    const [file, words] = program === "cfs" ? [process.execPath, programArguments(args)] : [program, args];
    return run(file, words, { env: this.env, cwd: this.base, timeoutMs: 150_000 });
  }

  async must(program: string, ...args: string[]): Promise<string> {
    const { code, stdout, stderr } = await this.run(program, ...args);
    if (code !== 0) throw new Error(`${program} ${args.join(" ")} ended with ${code}:\n${stdout}${stderr}`);
    return stdout.trim();
  }

  volume(...args: string[]): Promise<string> {
    return this.must("cfs", "volume", ...args, ...(this.store.length > 0 ? this.store : ["--api", String(this.apiPort)]));
  }

  qemuIo(exportName: string, ...commands: string[]): Promise<string> {
    const access = commands.every((one) => one.startsWith("read")) ? ["-r"] : [];
    return this.must("qemu-io", ...access, "-f", "raw", ...commands.flatMap((one) => ["-c", one]), this.uri(exportName));
  }

  async api(verb: string, fields: object): Promise<Record<string, unknown>> {
    const request = { method: "POST", body: JSON.stringify(fields), headers: { connection: "close" } };
    const response = await fetch(`http://127.0.0.1:${this.apiPort}/v1/${verb}`, request);
    if (!response.ok) throw new Error(`${response.status} ${await response.text()}`);
    return (await response.json()) as Record<string, unknown>;
  }

  /** Creates and attaches a volume, and returns its export name. */
  async attached(name: string, sizeBytes: number): Promise<string> {
    await this.api("create", { name, sizeBytes });
    return String((await this.api("attach", { name, client: "vm" }))["exportName"]);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop("SIGKILL");
    await this.loseKeptChanges();
    await this.#stack.disposeAsync();
    await this.#janitor.clean();
  }
}
