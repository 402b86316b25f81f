/**
 * A program that changes an origin through any of its mounts, one call after the other, and the
 * tree that it expects. Each write has a token of its own, which fills its bytes.
 */
import { CfsError, unless } from "@cfs/core";
import type { ErrorCode } from "@cfs/core";
import { namesIn } from "@cfs/vfs";
import type { SimRandom } from "../engine/sim-random.ts";
import type { Simulation } from "../engine/simulation.ts";
import type { Mounted } from "../mount/mount-node.ts";
import { superuser } from "../mount/mount-user.ts";
import { PathShell } from "../mount/path-shell.ts";
import { SafetyViolation } from "../violation.ts";
import { UploadOrder } from "./upload-order.ts";

export interface ModelFile {
  bytes: Buffer;
  /** Of the writes of the program that it has. */
  tokens: readonly string[];
}

/** By path below the top. That of a directory ends with a slash, and has null. */
export type ModelTree = Map<string, ModelFile | null>;

export const top = "o";
/** In the inode, in the log, with several blocks, with a frozen copy, and in parts. */
const [usualSizes, rareSizes] = [
  [12, 12, 12, 6_000, 6_000, 70_000],
  [1_200_000, 4_300_000, 8_500_000],
];
const [readWrite, truncate, exchange] = [0o2, 0o1000, 2];
const plain = { killSetId: false, fromPageCache: false } as const;
/** Of an outage and of full drives. The call has changed nothing that its repeat does not. */
const passing: readonly ErrorCode[] = ["IO", "NO_SPACE"];
const ofOthers: readonly ErrorCode[] = ["NOT_FOUND", "STALE_HANDLE", "NOT_EMPTY", "EXISTS"];

export function contentOf(random: SimRandom, token: string): Buffer {
  return Buffer.alloc(random.pick(random.chance(0.02) ? rareSizes : usualSizes), token);
}

export function summaryOf(bytes: Buffer | null | undefined): string {
  if (bytes === undefined || bytes === null) return bytes === null ? "a directory" : "nothing";
  return `${bytes.length} bytes of ${JSON.stringify(bytes.toString("latin1", 0, 12))}`;
}

async function readAll({ vfs }: PathShell, handle: number): Promise<Buffer> {
  const parts: Buffer[] = [];
  while ((parts.at(-1)?.length ?? 1 << 20) === 1 << 20) {
    const read = await vfs.read(handle, parts.length << 20, 1 << 20);
    parts.push(Buffer.concat(read.parts));
    read.release();
  }
  return Buffer.concat(parts);
}

async function readFile(shell: PathShell, path: string): Promise<Buffer> {
  const { handle } = await shell.vfs.open((await shell.stat(path)).ino, 0, superuser);
  try {
    return await readAll(shell, handle);
  } finally {
    await shell.vfs.release(handle);
  }
}

export async function readTree(shell: PathShell, below = "", tree: Map<string, Buffer | null> = new Map()): Promise<typeof tree> {
  for (const name of await namesIn(shell.vfs, (await shell.stat(`${top}/${below}`.slice(0, -1))).ino, superuser)) {
    const path = below + name;
    if (name === "." || name === "..") continue;
    if ((await shell.stat(`${top}/${path}`)).kind === "directory") await readTree(shell, `${path}/`, tree.set(`${path}/`, null));
    // A renamed file whose object another program has replaced is in the folder of conflicts.
    else
      tree.set(
        path,
        (await unless(below === ".cfs-conflicts/" ? ["STALE_HANDLE"] : [], () => readFile(shell, `${top}/${path}`))) ?? Buffer.alloc(0),
      );
  }
  return tree;
}

export class OriginProgram {
  readonly tree: ModelTree = new Map();
  readonly order: UploadOrder = new UploadOrder();
  callCount = 0;
  readonly #sim: Simulation;
  readonly #random: SimRandom;
  readonly #mounts: readonly Mounted[];
  /** No other program changes the bucket, so the tree is exact. */
  readonly #isAlone: boolean;
  #opened: { readonly mounted: Mounted; readonly handle: number; readonly file: ModelFile }[] = [];

  constructor(sim: Simulation, mounts: readonly Mounted[], isAlone: boolean) {
    this.#sim = sim;
    this.#random = sim.random.fork("program");
    this.#mounts = mounts;
    this.#isAlone = isAlone;
  }

  #shellOf(mounted: Mounted): PathShell {
    mounted.session.checkLeases();
    return new PathShell(mounted.vfs);
  }

  /** False if another program has got in its way. */
  async #insist(mounted: Mounted, what: string, call: (shell: PathShell) => Promise<unknown>): Promise<boolean> {
    for (;;) {
      this.#sim.note(mounted.node.process.id, what);
      try {
        await call(this.#shellOf(mounted));
        return true;
      } catch (reason) {
        if (!(reason instanceof CfsError)) throw reason;
        this.#sim.note(mounted.node.process.id, "fails", reason.code, reason.text);
        if (!this.#isAlone && ofOthers.includes(reason.code)) return false;
        if (!passing.includes(reason.code)) throw new SafetyViolation("calls succeed", `${what}: ${reason.code} ${reason.message}`);
        await new Promise<void>((resolve) => mounted.node.process.after(500_000, resolve));
      }
    }
  }

  #pick(isDirectory: boolean): string | undefined {
    const paths = [...this.tree.keys()].filter((path) => path.endsWith("/") === isDirectory);
    return paths.length === 0 ? undefined : this.#random.pick(paths);
  }

  /** It may exist. */
  newPath(isDirectory: boolean): string {
    const parent = this.#random.chance(0.4) ? "" : (this.#pick(true) ?? "");
    return isDirectory ? `${parent}d${this.#random.below(3)}/` : `${parent}f${this.#random.below(3)}`;
  }

  #below(path: string): string[] {
    return [...this.tree.keys()].filter((one) => one === path || ((path === "" || path.endsWith("/")) && one.startsWith(path)));
  }

  async step(): Promise<void> {
    const random = this.#random;
    const [mounted, file, directory] = [random.pick(this.#mounts), this.#pick(false), this.#pick(true)];
    const kind = random.pick([
      "write",
      "write",
      "append",
      "mkdir",
      "remove",
      "rmdir",
      "move",
      "move",
      "moveDirectory",
      "read",
      "list",
      "hold",
    ] as const);
    this.callCount++;
    if (kind === "mkdir") await this.#mkdir(mounted, this.newPath(true));
    else if (kind === "list") await this.#list(mounted, random.chance(0.5) ? "" : (directory ?? ""));
    else if (kind === "rmdir" && directory !== undefined)
      for (const path of this.#below(directory).sort().reverse()) await this.#remove(mounted, path);
    else if (kind === "moveDirectory" && directory !== undefined) await this.#move(mounted, directory, this.newPath(true));
    else if (kind === "write" || file === undefined) await this.#write(mounted, this.newPath(false), false);
    else if (kind === "append") await this.#write(mounted, file, true);
    else if (kind === "remove") await this.#remove(mounted, file);
    else if (kind === "move") await this.#move(mounted, file, this.newPath(false));
    else if (kind === "hold" && this.#isAlone) await (this.#opened.length > 1 ? this.closeAll() : this.#hold(mounted, file));
    else
      await this.#insist(mounted, `read ${file}`, async (shell) =>
        this.#mustBe(file, await readFile(shell, `${top}/${file}`), this.tree.get(file)),
      );
  }

  #mustBe(what: string, bytes: Buffer, file: ModelFile | null | undefined): void {
    if (bytes.includes(0) || (this.#isAlone && file?.bytes.equals(bytes) !== true))
      throw new SafetyViolation("reads are right", `${what} has ${summaryOf(bytes)}, and not ${summaryOf(file?.bytes)}`);
  }

  async #list(mounted: Mounted, path: string): Promise<void> {
    await this.#insist(mounted, `list ${path}`, async (shell) => {
      const names = await namesIn(shell.vfs, (await shell.stat(`${top}/${path}`.slice(0, -1))).ino, superuser);
      const found = names.filter((name) => name !== "." && name !== "..").sort();
      const wanted = this.#below(path).flatMap((one) => /^([^/]+)\/?$/.exec(one.slice(path.length))?.[1] ?? []);
      if (this.#isAlone && found.join() !== wanted.sort().join())
        throw new SafetyViolation("reads are right", `"${path}" has [${found.join()}], and not [${wanted.join()}]`);
    });
  }

  async #hold(mounted: Mounted, path: string): Promise<void> {
    await this.#insist(mounted, `hold ${path}`, async (shell) => {
      const { handle } = await shell.vfs.open((await shell.stat(`${top}/${path}`)).ino, 0, superuser);
      this.#opened.push({ mounted, handle, file: this.tree.get(path) as ModelFile });
    });
  }

  /** An open file stays readable, whatever has happened to its name. */
  async closeAll(): Promise<void> {
    for (const { mounted, handle, file } of this.#opened.splice(0)) {
      await this.#insist(mounted, "read an open file", async (shell) => this.#mustBe("an open file", await readAll(shell, handle), file));
      await mounted.vfs.release(handle);
    }
  }

  async #mkdir(mounted: Mounted, path: string): Promise<void> {
    if (!this.tree.has(path) && (await this.#insist(mounted, `mkdir ${path}`, (shell) => shell.mkdir(`${top}/${path.slice(0, -1)}`))))
      this.tree.set(path, null);
  }

  async #remove(mounted: Mounted, path: string): Promise<void> {
    this.order.touch([path]);
    this.order.depart(path, true);
    const isDone = await this.#insist(mounted, `remove ${path}`, (shell) => shell.remove(`${top}/${path.replace(/\/$/, "")}`));
    if (isDone || !path.endsWith("/")) this.tree.delete(path);
  }

  /** The file comes, goes or changes, and has its first bytes again. Yields after each step. */
  async *goAndReturn(path: string): AsyncGenerator<"first" | "other"> {
    const [mounted, kind] = [this.#random.pick(this.#mounts), this.#random.pick(["remove", "write", "move"] as const)];
    const token = `r${this.callCount++};`;
    const [bytes, away] = [contentOf(this.#random, token), `${path}-away`];
    const come = (): Promise<void> => (kind === "move" ? this.#move(mounted, away, path) : this.#write(mounted, path, false, token, bytes));
    if (kind === "move") {
      await this.#write(mounted, away, false, token, bytes);
      yield "other";
    }
    await come();
    yield "first";
    await (kind === "move"
      ? this.#move(mounted, path, away)
      : kind === "write"
        ? this.#write(mounted, path, false)
        : this.#remove(mounted, path));
    yield "other";
    await come();
    yield "other";
  }

  /** The file comes and goes. Yields after each step. */
  async *comeAndGo(path: string): AsyncGenerator<void> {
    const mounted = this.#random.pick(this.#mounts);
    yield await this.#write(mounted, path, false, `c${this.callCount++};`);
    yield await this.#remove(mounted, path);
  }

  async #write(
    mounted: Mounted,
    path: string,
    appends: boolean,
    token = `p${this.callCount};`,
    bytes = contentOf(this.#random, token),
  ): Promise<void> {
    const file = this.tree.get(path) ?? { bytes: Buffer.alloc(0), tokens: [] };
    if (!appends) file.tokens = [];
    const whole = appends ? Buffer.concat([file.bytes, bytes]) : bytes;
    this.order.touch([path]);
    this.order.arrive(path, whole, false);
    const isDone = await this.#insist(mounted, `${appends ? "append" : "write"} ${path} ${token} ${bytes.length}`, async (shell) => {
      const handle = await shell.open(`${top}/${path}`, readWrite | (appends ? 0 : truncate));
      const how = { ...plain, appends: appends && !this.#isAlone };
      try {
        for (let at = 0; at < bytes.length; at += 1 << 20)
          await shell.vfs.write(handle, (appends ? file.bytes.length : 0) + at, bytes.subarray(at, at + (1 << 20)), how);
        await shell.vfs.sync(handle, false);
      } finally {
        await shell.vfs.release(handle);
      }
    });
    if (!isDone) return;
    this.tree.set(path, Object.assign(file, { bytes: whole, tokens: [...file.tokens, token] }));
    this.order.wrote(path, whole);
  }

  async #move(mounted: Mounted, from: string, to: string): Promise<void> {
    const [moved, replaced] = [this.#below(from), this.#below(to)];
    if (moved.includes(to) || replaced.includes(from) || (from.endsWith("/") && to.startsWith(from))) return;
    const swaps = replaced.length > 1 || (replaced.length === 1 && this.#random.chance(0.3));
    const renamed = (paths: string[], old: string, next: string): (readonly [string, ModelFile | null])[] =>
      paths.map((path) => [next + path.slice(old.length), this.tree.get(path) ?? null]);
    const entries = [...renamed(moved, from, to), ...renamed(swaps ? replaced : [], to, from)];
    const isOrdered = !swaps && !from.endsWith("/");
    this.order.touch([...moved, ...replaced]);
    for (const path of [...moved, ...replaced]) this.order.depart(path, isOrdered);
    for (const [path, file] of entries) if (file !== null) this.order.arrive(path, file.bytes, isOrdered);
    const isDone = await this.#insist(mounted, `${swaps ? "swap" : "move"} ${from} ${to}`, async (shell) => {
      const placeOf = (path: string): ReturnType<PathShell["place"]> => shell.place(`${top}/${path.replace(/\/$/, "")}`);
      await shell.vfs.rename(...(await placeOf(from)), ...(await placeOf(to)), swaps ? exchange : 0, superuser);
    });
    if (!isDone) return;
    for (const path of [...moved, ...replaced]) this.tree.delete(path);
    for (const entry of entries) this.tree.set(...entry);
  }
}
