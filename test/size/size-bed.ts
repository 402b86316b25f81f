/**
 * Real servers and a real mount on hollow drives. They run in FOLDER/run, which the janitor takes
 * away. Servers remember their paths and ports, so a bed always runs where it was built.
 */
import { existsSync, mkdirSync } from "node:fs";
import { open } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { adminService } from "@cfs/api";
import { CfsError, formatDuration, systemClock } from "@cfs/core";
import { UnaryClient } from "@cfs/rpc";
import { Janitor, tail, testbedVariable } from "@cfs/testkit";
import { BedProcess } from "./bed-process.ts";
import { HollowSegments } from "./hollow-segments.ts";
import { Layout, slotBytes, width } from "./layout.ts";
import type { Shape } from "./layout.ts";
import type { HollowOrder } from "./preload.ts";
import type { Progress } from "./progress.ts";
import { Tally } from "./tally.ts";

export interface BedOptions {
  readonly folder: string;
  readonly progress: Progress;
  /** For each wait. */
  readonly patienceMs: number;
  readonly serverFlags: readonly string[];
  /** A rebuild, a delete and a check end after so many segments or files. Default: all. */
  readonly sampleCount?: number;
}

export interface BedIdentity {
  readonly shape: Shape;
  readonly ports: readonly number[];
  /** Null before the file system is made. */
  readonly clusterId: string | null;
}

export interface BedServer {
  readonly number: number;
  readonly port: number;
  drives: readonly string[];
  process: BedProcess | null;
}

type Method<Request, Reply> = Parameters<typeof UnaryClient.prototype.call<Request, Reply>>[0];

const program = join(import.meta.dirname, "../../cfs");
const lookMs = 200;
/** Longer than any pause between the steps of a worker that has work. */
const quietLooks = 6;
const quietRecordsMax = 100;
/** For the reserve and the new files of a small bed. */
const extraDriveBytes = 4 * 2 ** 30;

export class SizeBed implements AsyncDisposable {
  readonly options: BedOptions;
  readonly base: string;
  readonly mountpoint: string;
  readonly layout: Layout;
  readonly tally: Tally;
  readonly servers: readonly BedServer[];
  /** Those of all servers, and at the end a spare one. */
  readonly drives: readonly string[];
  /** Of a drive, from the next start on. At first the drives are 80 % full. */
  driveBytes: number;
  /** A step has left it in a state that no other step can begin with. */
  isSpent = false;
  readonly environment: NodeJS.ProcessEnv;
  readonly #identity: BedIdentity;
  readonly #segments: HollowSegments;
  readonly #janitor: Janitor;

  constructor(identity: BedIdentity, options: BedOptions) {
    const base = (this.base = join(options.folder, "run"));
    if (existsSync(base)) throw new CfsError("BUSY", `${base} exists; wait for the run that uses it, or delete it`);
    mkdirSync(base, { recursive: true });
    this.#janitor = new Janitor(base);
    this.#identity = identity;
    this.options = options;
    this.mountpoint = join(base, "mnt");
    this.layout = new Layout(identity.shape);
    this.#segments = new HollowSegments(this.layout, identity.clusterId ?? "");
    this.tally = new Tally(base);
    this.drives = Array.from({ length: identity.ports.length * width + 1 }, (_, index) => join(base, `drives/${index}`));
    for (const path of [...this.drives, this.mountpoint]) mkdirSync(path, { recursive: true, mode: 0o700 });
    this.servers = identity.ports.map((port, at) => ({
      number: at + 1,
      port,
      drives: this.drives.slice(at * width, (at + 1) * width),
      process: null,
    }));
    this.driveBytes = (this.layout.slotCountOf(0) * slotBytes) / 0.8 + extraDriveBytes;
    // No setting or credential of the user may lead a command to another cluster or bucket.
    const inherited = Object.entries(process.env).filter(([name]) => !/^(CFS|AWS|XDG)_/.test(name));
    this.environment = { ...Object.fromEntries(inherited), HOME: base, AWS_EC2_METADATA_DISABLED: "true", [testbedVariable]: base };
  }

  get running(): (BedServer & { readonly process: BedProcess })[] {
    return this.servers.filter((one): one is BedServer & { process: BedProcess } => one.process?.isDismissed === false);
  }

  /** A command of cfs that opens the drives of a server. */
  launch({ number, drives }: BedServer, args: readonly string[]): BedProcess {
    const order: HollowOrder = { ...this.#identity, base: this.base, server: number, drives: this.drives, driveBytes: this.driveBytes };
    const env = {
      ...this.environment,
      CFS_HOLLOW: JSON.stringify(order),
      NODE_OPTIONS: `${this.environment["NODE_OPTIONS"] ?? ""} --import=${new URL("./preload.ts", import.meta.url).href}`,
    };
    return new BedProcess([program, ...args, ...drives.flatMap((path) => ["--data", path])], env, join(this.base, `server${number}.log`));
  }

  /** Starts those that do not run. */
  async start(servers: readonly BedServer[] = this.servers, command: readonly string[] = ["start"]): Promise<void> {
    for (const server of servers.filter(({ process }) => process?.isDismissed !== false)) {
      const flags = ["--listen", `127.0.0.1:${server.port}`, "--scrub-every", "off", ...this.options.serverFlags];
      server.process = this.launch(server, ["server", ...command, ...flags]);
    }
    await this.until("starting", () => servers.every(({ process }) => process?.output !== ""));
  }

  async stop(signal: NodeJS.Signals): Promise<void> {
    await Promise.all(this.running.map(({ process }) => process.end(signal)));
  }

  /** `look` tells whether the wait is over, or how much is done of how much. */
  async until(
    task: string,
    look: () => Promise<boolean | [number, number]> | boolean | [number, number],
    everyMs: number = lookMs,
  ): Promise<void> {
    const { progress, patienceMs } = this.options;
    for (const endMs = performance.now() + patienceMs; ; await setTimeout(everyMs)) {
      for (const { process } of this.running) if (process.code !== null) throw process.failure;
      const seen = await look();
      const [doneCount, totalCount] = typeof seen === "boolean" ? [0, 0] : seen;
      if (seen === true || (totalCount > 0 && doneCount >= totalCount)) return;
      progress.show(task, doneCount, totalCount);
      if (performance.now() > endMs)
        throw new Error(`${task}: not done after ${formatDuration(patienceMs / 1000)}, at ${doneCount} of ${totalCount || "?"}`);
    }
  }

  spawn(command: readonly string[]): BedProcess {
    return new BedProcess(command, this.environment, join(this.base, "commands.log"));
  }

  /** Resolves with its output, if it ends well. */
  async finish(task: string, child: BedProcess, goodCodes: readonly unknown[] = [0]): Promise<string> {
    await this.until(task, () => {
      child.lookAtPeakBytes();
      return child.code !== null;
    });
    if (!goodCodes.includes(child.code)) throw child.failure;
    return child.output;
  }

  cfs(...args: string[]): Promise<string> {
    return this.finish(`cfs ${args[0]}`, this.spawn([program, ...args, "--server", `127.0.0.1:${this.running[0]?.port}`]));
  }

  get #isMounted(): boolean {
    return tail("/proc/self/mounts", Infinity).includes(` ${this.mountpoint} `);
  }

  async mount(): Promise<void> {
    if (!this.#isMounted) await this.cfs("mount", this.mountpoint, "--log", join(this.base, "mount.log"));
  }

  async umount(): Promise<void> {
    if (this.#isMounted) await this.finish("cfs umount", this.spawn([program, "umount", this.mountpoint]));
  }

  connect(): Promise<UnaryClient> {
    return UnaryClient.open({ clock: systemClock() }, { host: "127.0.0.1", port: this.running[0]?.port ?? 0 }, { timeoutMs: 60_000 });
  }

  async call<Request, Reply>(method: Method<Request, Reply>, request: Request): Promise<Reply> {
    await using client = await this.connect();
    return await client.call(method, request, { timeoutMs: 600_000 });
  }

  /** Resolves when all running servers answer, read next to nothing, and have no lasting work. */
  async settle(): Promise<void> {
    let [quietCount, lastCount, lastBusy] = [0, 0, new Set<string>()];
    const firstCount = this.tally.sum("read");
    const look = async (): Promise<true | [number, number]> => {
      // The call fails while no server coordinates.
      const reply = await this.call(adminService.workerList, {}).catch(() => null);
      const busy = reply?.workers.filter(({ state }) => state !== "WORKER_IDLE").map(({ name, node }) => `${name} ${node}`) ?? [];
      const count = this.tally.sum("read");
      const isQuiet = reply?.silentNodes.length === 0 && count <= lastCount + quietRecordsMax && !busy.some((one) => lastBusy.has(one));
      [quietCount, lastCount, lastBusy] = [isQuiet ? quietCount + 1 : 0, count, new Set(busy)];
      return quietCount >= quietLooks || [count - firstCount, 0];
    };
    await this.until("the workers read records", look, 1_000).catch((cause: unknown) => {
      throw new Error(`${(cause as Error).message}\nbusy workers: ${[...lastBusy].join(", ")}`, { cause });
    });
  }

  /** Compares the first pieces of a file with what the generator has meant. */
  async verify(album: number, file: number, path: string = join(this.mountpoint, this.layout.pathOf(album, file))): Promise<void> {
    await using handle = await open(path);
    let pieceCount = 0;
    for (const piece of this.#segments.contentOf(album, file)) {
      const { buffer, bytesRead } = await handle.read(Buffer.alloc(piece.length));
      if (!piece.equals(buffer.subarray(0, bytesRead))) throw new Error(`${path} has wrong bytes in its piece ${pieceCount}`);
      if (++pieceCount === 2) return;
    }
  }

  get logs(): string {
    return this.servers.map(({ number }) => `--- server ${number}\n${tail(join(this.base, `server${number}.log`), 12)}`).join("\n");
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.tally[Symbol.dispose]();
    if (!(await this.#janitor.clean())) throw new Error(`${this.base} could not be removed`);
  }
}
