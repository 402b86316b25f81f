/**
 * A testbed of several cfs servers that are one file system, and mounts of it, all as real
 * processes of the `cfs` program on loopback, in a directory that goes away with it.
 *
 * What a test does to a node waits until it has happened. The janitor takes away what is left.
 */
import type { ChildProcess } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, realpathSync } from "node:fs";
import { mkdir } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { adminService } from "@cfs/api";
import type { Node } from "@cfs/api";
import { SteadyClock, systemClock } from "@cfs/core";
import { addressOf, UnaryClient } from "@cfs/rpc";
import { cacheFlagsOf, ClusterMount } from "./cluster.ts";
import { freePort } from "./free-port.ts";
import { Janitor, testbedVariable } from "./janitor.ts";
import { programArguments, run, startLogged, tail } from "./program.ts";
import type { CommandResult } from "./program.ts";
import { hasTestDevices, TestDevice } from "./test-device.ts";

export interface NodeClusterOptions {
  /** Default: 3. */
  readonly nodes?: number;
  /** Of each node. Default: 2. */
  readonly drives?: number;
  /** More flags for the first `cfs server start`. */
  readonly serverFlags?: readonly string[];
  /** Default 127.0.0.1. On another loopback address, mounts use TCP and not local streams. */
  readonly host?: string;
  /** Runs before the first start of each node, and may set its flags or mount its drives. */
  readonly prepare?: (node: TestNode) => void | Promise<void>;
}

const startTimeoutMs = 60_000;
/** `cfs umount` reports after 60 s what it waits for. */
const commandTimeoutMs = 90_000;
const askTimeoutMs = 2_000;
/** Each question costs the servers time, which other tests need. */
const askMs = 250;
const reportLines = 25;

/** One server of the testbed. */
export class TestNode {
  readonly number: number;
  readonly address: string;
  readonly logPath: string;
  readonly data: readonly string[];
  /** More flags for every start. */
  flags: readonly string[] = [];
  /** The arguments for Node that run cfs. Another release may take its place. */
  program: readonly string[] = programArguments([]);
  /** Its drives get raw devices at its first start. */
  hasDevices: boolean = hasTestDevices();
  readonly devices: TestDevice[] = [];
  /** What the process has printed. */
  output = "";
  #child: ChildProcess | null = null;

  constructor(base: string, number: number, port: number, drives: number, host = "127.0.0.1") {
    this.number = number;
    this.address = `${host}:${port}`;
    this.logPath = join(base, `node${number}.log`);
    this.data = Array.from({ length: drives }, (_, index) => join(base, `n${number}d${index + 1}`));
  }

  get pid(): number | undefined {
    return this.#child?.pid;
  }

  get isRunning(): boolean {
    return this.#child !== null && this.#child.exitCode === null && this.#child.signalCode === null;
  }

  /** Resolves when the server says that it runs. */
  start(command: readonly string[], environment: NodeJS.ProcessEnv): Promise<void> {
    return this.run(["server", ...command], environment);
  }

  /** For any command that takes the flags of a server. Resolves at its first output. */
  async run(command: readonly string[], environment: NodeJS.ProcessEnv): Promise<void> {
    for (const path of this.data) await mkdir(path, { recursive: true });
    const data = this.data.flatMap((path) => ["--data", path]);
    if (this.hasDevices && this.devices.length === 0) {
      for (const path of this.data) this.devices.push(await TestDevice.make(`${path}.img`));
      data.push(...this.devices.flatMap(({ path }) => ["--device", path]));
    }
    const child = startLogged([...this.program, ...command, ...this.flags, ...data, "--listen", this.address], environment, this.logPath);
    this.#child = child;
    const { stdout } = child;
    if (stdout === null) throw new Error("a server has no standard output");
    this.output = "";
    stdout.on("data", (chunk: Buffer) => (this.output += chunk.toString()));
    const runs = once(stdout, "data").then(() => true);
    const ended = once(child, "exit").then(() => false);
    const late = once(AbortSignal.timeout(startTimeoutMs), "abort").then(() => false);
    if (!(await Promise.race([runs, ended, late]))) throw new Error(`${this.address} did not start:\n${tail(this.logPath, reportLines)}`);
  }

  signal(name: NodeJS.Signals): void {
    this.#child?.kill(name);
  }

  /** Resolves when the process is gone. */
  async end(name: NodeJS.Signals): Promise<void> {
    const child = this.#child;
    if (child === null || !this.isRunning) return;
    const ended = once(child, "exit");
    child.kill(name);
    await ended;
  }
}

export class NodeCluster implements AsyncDisposable {
  readonly base: string;
  readonly nodes: TestNode[];
  readonly mounts: ClusterMount[] = [];
  readonly #prepare: NodeClusterOptions["prepare"];
  readonly #janitor: Janitor;
  readonly #clock: SteadyClock = new SteadyClock(systemClock());

  private constructor(base: string, nodes: TestNode[], prepare: NodeClusterOptions["prepare"]) {
    this.#prepare = prepare;
    this.base = base;
    this.nodes = nodes;
    this.#janitor = new Janitor(base);
  }

  /** Resolves when all nodes have joined and, where there are three, any one of them can fail. */
  static async start({ nodes = 3, drives = 2, serverFlags = [], prepare, host }: NodeClusterOptions = {}): Promise<NodeCluster> {
    const base = realpathSync(mkdtempSync(join(tmpdir(), "cfs-testbed-")));
    const list: TestNode[] = [];
    for (let number = 1; number <= nodes; number++) list.push(new TestNode(base, number, await freePort(), drives, host));
    const cluster = new NodeCluster(base, list, prepare);
    try {
      for (const node of list) await prepare?.(node);
      const [first, ...others] = list;
      await first?.start(["start", ...serverFlags], cluster.environment);
      for (const node of others) await node.start(["join", "--seed", first?.address ?? ""], cluster.environment);
      await cluster.until(
        (all) => all.length === nodes && (nodes < 3 || all.filter(({ role }) => role === "ROLE_VOTES").length >= (nodes < 5 ? 2 : 4)),
      );
      await cluster.#whenSpread();
      return cluster;
    } catch (reason) {
      const report = cluster.report();
      await cluster[Symbol.asyncDispose]();
      throw new Error(`the testbed did not start\n${report}`, { cause: reason });
    }
  }

  /** For every process that belongs to this testbed: the janitor knows them by it. */
  get environment(): NodeJS.ProcessEnv {
    return { ...process.env, XDG_CACHE_HOME: this.base, [testbedVariable]: this.base };
  }

  /** All nodes, as the first one sees them that answers; empty when none does. */
  async list(): Promise<readonly Node[]> {
    for (const { address, isRunning } of this.nodes) {
      if (!isRunning) continue;
      const [host = "", port] = address.split(":");
      try {
        await using client = await UnaryClient.open({ clock: this.#clock }, { host, port: Number(port) }, { timeoutMs: askTimeoutMs });
        return (await client.call(adminService.nodeList, {}, { timeoutMs: askTimeoutMs })).nodes;
      } catch {
        // It is stopped or about to start: the next one may know.
      }
    }
    return [];
  }

  /** Resolves with the nodes as soon as `isIt` holds for them. */
  async until(isIt: (nodes: readonly Node[]) => boolean): Promise<readonly Node[]> {
    const begin = performance.now();
    for (;;) {
      const nodes = await this.list();
      if (isIt(nodes)) return nodes;
      if (performance.now() - begin > startTimeoutMs) throw new Error(`the nodes did not get there: ${JSON.stringify(nodes)}`);
      await setTimeout(askMs);
    }
  }

  /** Resolves when the status lets a server fail. One that has just started is still unsure. */
  async untilOneMayFail(): Promise<void> {
    for (const begin = performance.now(); ; await setTimeout(askMs)) {
      const { address } = await this.serving();
      await using client = await UnaryClient.open({ clock: this.#clock }, addressOf(address), { timeoutMs: startTimeoutMs });
      const { verdict } = await client.call(adminService.health, {}, { timeoutMs: startTimeoutMs });
      if ((verdict?.mayFail?.servers ?? 0) > 0) return;
      if (performance.now() - begin > startTimeoutMs) throw new Error(`no server may fail: ${JSON.stringify(verdict)}`);
    }
  }

  /** Declares the stopped nodes failed. A bare majority that is unsure would wait five minutes. */
  async failStopped(): Promise<void> {
    const address = this.nodes.find(({ isRunning }) => isRunning)?.address ?? "";
    for (const { number } of this.nodes.filter(({ isRunning }) => !isRunning)) {
      for (const begin = performance.now(); ; await setTimeout(askMs)) {
        const { code, stderr } = await this.cfs(["admin", "node", "fail", String(number), "--server", address]);
        if (code === 0) break;
        if (performance.now() - begin > startTimeoutMs) throw new Error(`node ${number} does not count as failed: ${stderr}`);
      }
    }
  }

  /** The coordinator; waits until there is one. */
  async serving(): Promise<TestNode> {
    const nodes = await this.until((all) => all.some(({ role }) => role === "ROLE_COORDINATES"));
    const address = nodes.find(({ role }) => role === "ROLE_COORDINATES")?.address;
    const node = this.nodes.find((one) => one.address === address);
    if (node === undefined) throw new Error(`an unknown node serves: ${address}`);
    return node;
  }

  /**
   * Some seconds after the start the shards get other leaders, and that ends an epoch. It would
   * fail an admin call of the test, or make a mount send its writes twice.
   */
  async #whenSpread(): Promise<void> {
    const count = this.nodes.length;
    if (count < 3) return;
    const atLeast = (length: number): string => String.raw`"\d+(,\d+){${length - 1},}"`;
    const line = new RegExp(`"all shards have their replicas".*"voters":${atLeast(count < 5 ? 3 : 5)},"up":${atLeast(count)}`);
    await this.until(() => this.nodes.some(({ logPath }) => line.test(readFileSync(logPath, "utf8"))));
  }

  /** One more node, which joins by way of another. */
  async join(by: TestNode): Promise<TestNode> {
    const node = new TestNode(this.base, this.nodes.length + 1, await freePort(), by.data.length);
    this.nodes.push(node);
    await this.#prepare?.(node);
    await node.start(["join", "--seed", by.address], this.environment);
    return node;
  }

  /** Starts a node again that has ended. */
  restart(node: TestNode): Promise<void> {
    return node.start(["start"], this.environment);
  }

  /** Mounts by way of one node; the mount learns of the others. */
  async mount(name = "mnt", by: TestNode | undefined = this.nodes[0], hasCache?: boolean): Promise<ClusterMount> {
    const path = join(this.base, name);
    const logPath = join(this.base, `${name}.log`);
    await mkdir(path, { recursive: true });
    const flags = ["--log", logPath, ...cacheFlagsOf(path, hasCache)];
    const { stdout } = await this.cfsMust(["mount", "--json", "--server", by?.address ?? "", ...flags, path]);
    const mount = new ClusterMount(this, path, (JSON.parse(stdout) as { pid: number }).pid, logPath);
    this.mounts.push(mount);
    return mount;
  }

  cfs(args: readonly string[]): Promise<CommandResult> {
    return run(process.execPath, programArguments(args), { env: this.environment, timeoutMs: commandTimeoutMs });
  }

  async cfsMust(args: readonly string[]): Promise<CommandResult> {
    const result = await this.cfs(args);
    if (result.code !== 0) throw new Error(`cfs ${args.join(" ")} ended with ${result.code}: ${(result.stderr + result.stdout).trim()}`);
    return result;
  }

  /** The ends of all logs. */
  report(): string {
    return [...this.nodes, ...this.mounts].map(({ logPath }) => `--- ${logPath}\n${tail(logPath, reportLines)}`).join("\n");
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#clock.close();
    if (!(await this.#janitor.clean())) throw new Error(`${this.base} could not be removed`);
  }
}

/**
 * Starts a testbed, hands it to `body`, and takes it away. A failure is told with the ends of the
 * logs.
 */
export async function withNodes(options: NodeClusterOptions, body: (cluster: NodeCluster) => Promise<void>): Promise<void> {
  await using cluster = await NodeCluster.start(options);
  try {
    await body(cluster);
  } catch (reason) {
    throw new Error(`${reason instanceof Error ? reason.message : String(reason)}\n${cluster.report()}`, { cause: reason });
  }
}
