/** A pool for tests: the real process, on drives that are file systems of their own. */
import { type ChildProcess, execFileSync } from "node:child_process";
import { createHash, randomBytes } from "node:crypto";
import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { ask, type JobRequest, type JobResult, mountPool, type PoolStatus, readConfig, type Report, unmountPool } from "@cfs/pool";
import { Janitor, testbedVariable } from "@cfs/testkit";
import { buildC } from "@cfs/testkit/posix";
import { afterAll, expect, onTestFailed, onTestFinished } from "vitest";
import { cfs, type Ran } from "../cli/cfs-process.ts";

export interface BedOptions {
  readonly kind?: "tmpfs" | "ext4";
  readonly dataCount?: number;
  readonly parityCount?: number;
  readonly sizeMiB?: number;
  /** Further lines of the configuration. */
  readonly lines?: readonly string[];
}

const shutDownSource = fileURLToPath(new URL("../cli/src/shut-down.c", import.meta.url));
const allBeds = fs.mkdtempSync(join(tmpdir(), "cfs-pool-"));
fs.chmodSync(allBeds, 0o755);
process.env[testbedVariable] = allBeds;
const janitor = new Janitor(allBeds);
afterAll(() => janitor.clean());

const listener = (): { signal: AbortSignal } => ({ signal: new AbortController().signal });

export function shell(script: string, cwd: string): string {
  return execFileSync("bash", ["-euo", "pipefail", "-c", script], { cwd, encoding: "utf8", stdio: "pipe", timeout: 120_000 }).trim();
}

export function flipBit(path: string, offsetBytes: number): void {
  const [fd, byte] = [fs.openSync(path, "r+"), Buffer.alloc(1)];
  fs.readSync(fd, byte, 0, 1, offsetBytes);
  fs.writeSync(
    fd,
    byte.map((value) => value ^ 4),
    0,
    1,
    offsetBytes,
  );
  fs.closeSync(fd);
}

/** Everything below some directories but the directories themselves, as one tree. */
export function filesIn(...roots: string[]): Record<string, string> {
  const found: Record<string, string> = {};
  for (const root of roots) {
    const names = execFileSync("find", [root, "!", "-type", "d", "-printf", "%P\\0"], { encoding: "latin1" }).split("\0");
    for (const name of names.filter((one) => !/^(\.cfs-pool\/|cfs\.content|$)/.test(one))) {
      const path = Buffer.from(`${root}/${name}`, "latin1");
      const status = fs.lstatSync(path, { bigint: true });
      const content = status.isFile() ? fs.readFileSync(path) : status.isSymbolicLink() ? fs.readlinkSync(path) : "";
      found[name] =
        `${found[name] ?? ""}${status.mode.toString(8)} ${status.uid} ${status.mtimeNs} ${createHash("sha1").update(content).digest("hex")}`;
    }
  }
  return found;
}

export class PoolBed {
  readonly base: string = fs.mkdtempSync(join(allBeds, "bed-"));
  readonly mountpoint: string = this.path("m");
  readonly configPath: string = this.path("pool.conf");
  readonly data: readonly string[];
  readonly parity: readonly string[];
  pid = 0;
  #worker: ChildProcess | null = null;
  #ended: Promise<unknown> = Promise.resolve();
  readonly #options: BedOptions;

  constructor(options: BedOptions = {}) {
    this.#options = options;
    onTestFinished(() => void this.#worker?.kill("SIGKILL"));
    onTestFailed(() => console.error(this.log.slice(-2000)));
    fs.chmodSync(this.base, 0o755);
    this.shell("mkdir m images; mount -t tmpfs tmpfs images");
    this.data = Array.from({ length: options.dataCount ?? 4 }, (_, index) => `d${index + 1}`);
    this.parity = Array.from({ length: options.parityCount ?? 2 }, (_, index) => `parity${index + 1}`);
    for (const name of [...this.data, ...this.parity]) this.newDisk(name);
    const drives = [
      ...this.data.map((name) => `data ${name} ${name}`),
      ...this.parity.map((name, at) => `parity ${at + 1} ${name}/cfs.parity`),
    ];
    fs.writeFileSync(this.configPath, [...drives, "content d1/cfs.content", "mountpoint m", ...(options.lines ?? []), ""].join("\n"));
  }

  static async mounted(options: BedOptions = {}): Promise<PoolBed> {
    const bed = new PoolBed(options);
    await bed.mount();
    return bed;
  }

  get log(): string {
    return fs.existsSync(this.path("log")) ? fs.readFileSync(this.path("log"), "utf8") : "";
  }

  path(name: string): string {
    return join(this.base, name);
  }

  shell(script: string): string {
    return shell(script, this.base);
  }

  newDisk(name: string, sizeMiB: number = this.#options.sizeMiB ?? 128): string {
    const ext4 = `rm -f images/${name}; truncate -s ${sizeMiB}M images/${name}; mkfs.ext4 -q -b 4096 images/${name}; mount -o loop images/${name} ${name}`;
    this.shell(`mkdir -p ${name}; ${this.#options.kind === "ext4" ? ext4 : `mount -t tmpfs -o size=${sizeMiB}M,mode=755 tmpfs ${name}`}`);
    return this.path(name);
  }

  /** The disk keeps its content for `plug`. */
  unplug(...names: string[]): void {
    for (const name of names) this.shell(`mkdir -p away-${name}; mount --bind ${name} away-${name}; umount -l ${name}`);
  }

  plug(name: string, at: string = name): void {
    this.shell(`mount --bind away-${name} ${at}; umount -l away-${name}`);
  }

  /** An ext4 answers EIO from now on, and forgets what was not synced. */
  shutDown(name: string): void {
    execFileSync(buildC({ name: "shut-down", sources: [shutDownSource] }), [this.path(name), "2"]);
  }

  async mount(isForced = false): Promise<void> {
    const options = { mountpoint: null, access: { allowOther: true, noSuid: false, noDev: false }, isForced, logPath: this.path("log") };
    const { worker } = await mountPool(readConfig(this.configPath), options, listener());
    this.#worker = worker;
    this.pid = worker.pid as number;
    this.#ended = new Promise((resolve) => worker.once("exit", resolve));
  }

  async unmount(): Promise<void> {
    await unmountPool(readConfig(this.configPath), listener());
    await this.#ended;
  }

  async kill(signal: NodeJS.Signals = "SIGKILL"): Promise<void> {
    process.kill(this.pid, signal);
    await this.#ended;
  }

  cli(...words: string[]): Ran {
    return cfs(["pool", ...words, "-c", this.configPath]);
  }

  async run(request: JobRequest, onReport: (report: Report) => void = () => undefined): Promise<JobResult> {
    return ((await ask(readConfig(this.configPath), request, { ...listener(), onReport })) as { result: JobResult }).result;
  }

  async status(): Promise<PoolStatus> {
    return ((await ask(readConfig(this.configPath), { command: "status" }, listener())) as { status: PoolStatus }).status;
  }

  put(name: string, sizeBytes: number): Buffer {
    const bytes = randomBytes(sizeBytes);
    fs.mkdirSync(dirname(this.path(name)), { recursive: true });
    fs.writeFileSync(this.path(name), bytes, { flush: true });
    return bytes;
  }

  /** Files of many sizes and kinds. */
  populate(directory = "m"): void {
    for (let index = 0; index < 40; index++) this.put(`${directory}/dir${index % 3}/sub/file ${index} é`, index ** 4);
    const sparse = "truncate -s 9M sparse; echo x | dd of=sparse bs=1M seek=5 conv=notrunc";
    this.shell(`cd ${directory}; ${sparse}; chown 1234 sparse; ln sparse dir1/link; ln -s nowhere symlink; mkfifo fifo; sync .`);
  }

  driveOf(name: string): string {
    return this.data.find((drive) => fs.existsSync(this.path(`${drive}/${name}`))) as string;
  }
}

/** A scrub finds nothing, and the drives alone hold the same files as the mount. */
export async function expectHealthy(bed: PoolBed, files: Record<string, string> = filesIn(bed.mountpoint)): Promise<void> {
  expect((await bed.run({ command: "scrub", repair: false })).findings).toEqual([]);
  expect(await bed.status()).toMatchObject({ health: "ok", problems: [] });
  expect(filesIn(...readConfig(bed.configPath).data.values())).toEqual(files);
}

/** Reads all files from a new mount without these drives. */
export async function expectWithout(bed: PoolBed, names: readonly string[], files: Record<string, string>): Promise<void> {
  await bed.unmount();
  bed.unplug(...names);
  await bed.mount();
  expect(filesIn(bed.mountpoint)).toEqual(files);
}
