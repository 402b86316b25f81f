/**
 * Many writers of a directory. Each changes a group of names of its own, and looks at all groups.
 * Some scenes add a group that all change, a directory that comes and goes, and calls on the
 * directory itself. The permissions of a file tell it from the others.
 */
import { wallStartMs } from "../engine/sim-clock.ts";
import { SafetyViolation } from "../violation.ts";
import { done, nest } from "./cell-model.ts";
import type { Call, Output } from "./cell-model.ts";
import type { Probe, Scene, Stage } from "./scene.ts";
import { orCode } from "./writer.ts";
import type { Writer } from "./writer.ts";

interface Group {
  readonly object: string;
  readonly paths: readonly string[];
  lastValue: number;
}

const directoryMode = 0o755;
const refusals = ["NOT_FOUND", "EXISTS", "NOT_EMPTY", "STALE_HANDLE"];

export class NamesScene implements Scene {
  readonly name: string;
  readonly mayConflict: boolean;
  readonly #stage: Stage;
  readonly #directory: string;
  /** Those of the writers, then the common one, then the nest. */
  readonly #groups: Group[];
  readonly #commonRate: number;
  /** Calls on the whole directory end its sharing, so most scenes have few. */
  readonly #wholeRate: number;
  readonly #folders = new Set<number>();
  /** When the newest change of the directory began, of those that have returned. */
  #changedUs = 0;

  constructor(stage: Stage) {
    const { random, top, writerCount } = (this.#stage = stage);
    const homes = random.pick(["aaaa", "aaaa", "aaab", "aabc"]);
    const groupOf = (object: string): Group => ({
      object,
      paths: Array.from(homes, (home, at) => `${top}/${home}/${object}-${at}`),
      lastValue: 0,
    });
    const nested = { object: nest, paths: ["", "/1", "/2", "/3"].map((name) => `${top}/b/nest${name}`), lastValue: 0 };
    this.#groups = [...Array.from({ length: writerCount }, (_, rank) => groupOf(`own${rank}`)), groupOf("common"), nested];
    this.#directory = `${top}/a`;
    this.#commonRate = random.pick([0, 0.2, 0.8]);
    this.#wholeRate = random.pick([0, 0.03, 0.03, 0.2]);
    this.mayConflict = this.#commonRate > 0;
    this.name = this.mayConflict ? "the same names" : "different names";
  }

  step(writer: Writer): Promise<unknown> {
    const { random, rank, kernel } = writer;
    if (random.chance(this.#wholeRate)) return this.#onWhole(writer);
    if (random.chance(0.05)) return this.#toggleFolder(writer);
    if (random.chance(0.05))
      return writer.record({ object: "mode", kind: "get", at: 0 }, async () => modeCell(await kernel.searchMode(this.#directory)));
    const isCommon = random.chance(this.#commonRate);
    const group = (isCommon ? random.pick(this.#groups.slice(-2)) : this.#groups[rank]) as Group;
    const [at = 0, to = 0] = random.shuffled([0, 1, 2, 3]);
    const kind = random.pick(["create", "create", "remove", "rename", "link", "get", "get"] as const);
    if (kind === "get") return this.#look(writer, isCommon ? group : random.pick(this.#groups.slice(0, -2)), at);
    if (kind === "create") return this.#create(writer, group, at);
    const [path = "", target = ""] = [group.paths[at], group.paths[to]];
    // A late rename can bring a file back from lost+found. The family "mount" has a model of that.
    if (kind === "remove" || group.object === nest || (isCommon && writer.isVictim))
      return this.#change(writer, group, { kind: "remove", at }, () => (path.endsWith(nest) ? kernel.rmdir(path) : kernel.unlink(path)));
    if (kind === "link") return this.#link(writer, group, path, to);
    return this.#change(writer, group, { kind, at, to }, async () => ((await kernel.rename(path, target)) ? done : null));
  }

  async review(writer: Writer): Promise<void> {
    for (const group of this.#groups) {
      const values: (Output | null)[] = [];
      for (const at of group.paths.keys()) values.push(await this.#look(writer, group, at));
      for (const [at, path] of group.paths.entries()) {
        // After a conflict, lost+found may have one more name.
        if (values[at] === 0 || path.endsWith(nest) || (this.#stage.hasVictim && group.object === "common")) continue;
        const [{ nlink }, count] = [await writer.kernel.stat(path), values.filter((value) => value === values[at]).length];
        if (nlink !== count) throw new SafetyViolation("link counts", `${path} has ${count} names, and stat says ${nlink}`);
      }
    }
    await this.#stat(writer);
    for (const at of [0, 1, 2, 3]) await this.#list(writer, at);
  }

  probes(): Probe[] {
    return this.#groups.flatMap(({ object, paths }) =>
      paths.map((path, at): Probe => ({ input: { object, kind: "get", at }, path, outputOf: async (file) => file?.mode ?? 0 })),
    );
  }

  #look(writer: Writer, { object, paths }: Group, at: number): Promise<Output | null> {
    return writer.record({ object, kind: "get", at }, async () => {
      const found = await orCode(["NOT_FOUND", "STALE_HANDLE"], writer.kernel.stat(paths[at] as string));
      return typeof found !== "string" ? found.mode & 0o777 : found === "NOT_FOUND" ? 0 : null;
    });
  }

  #create(writer: Writer, group: Group, at: number): Promise<void> {
    const [{ kernel }, path] = [writer, group.paths[at] as string];
    if (path.endsWith(nest)) return this.#change(writer, group, { kind: "create", at, value: directoryMode }, () => kernel.mkdir(path));
    const value = ++group.lastValue;
    return this.#change(writer, group, { kind: "create", at, value }, async () => {
      const file = await kernel.open(path, "wx", value);
      if (!writer.isVictim && writer.random.chance(0.5)) await file.write(0, Buffer.from(path));
      await orCode(writer.isVictim && this.mayConflict ? ["IO"] : [], file.close());
    });
  }

  /** By an open file, because link(2) finds its source at another moment than it makes the name. */
  async #link(writer: Writer, group: Group, path: string, at: number): Promise<void> {
    const file = await orCode(["NOT_FOUND", "STALE_HANDLE"], writer.kernel.open(path, "r"));
    if (typeof file === "string") return;
    await this.#change(writer, group, { kind: "create", at, value: (await file.stat()).mode & 0o777 }, async () => {
      const code = await orCode(group.object === "common" ? ["NOT_FOUND"] : [], writer.kernel.link(file, group.paths[at] as string));
      return code === undefined ? done : null;
    });
    await file.close();
  }

  async #change(writer: Writer, group: Group, call: Call & { at: number }, work: () => Promise<Output | null | void>): Promise<void> {
    const [{ object, paths }, beginUs] = [group, this.#stage.sim.nowUs];
    const output = await writer.record({ object, ...call }, async () => {
      const result = await orCode(refusals, work());
      // The kernel gives up if another mount removes what it has found twice in a row.
      return result === "STALE_HANDLE" && !object.startsWith("own") ? null : result;
    });
    // A rename onto another name of the same file changes nothing.
    const isChange = output === done && (call.kind !== "rename" || object !== "common");
    if (isChange && paths[call.at]?.startsWith(this.#directory) === true) this.#changedUs = Math.max(this.#changedUs, beginUs);
  }

  #toggleFolder(writer: Writer): Promise<unknown> {
    const { kernel, rank } = writer;
    const [path, isThere] = [`${this.#directory}/folder${rank}`, this.#folders.delete(rank)];
    if (!isThere) this.#folders.add(rank);
    return writer.record({ object: "folders", kind: "add", at: 0, value: isThere ? -1 : 1 }, () =>
      isThere ? kernel.rmdir(path) : kernel.mkdir(path),
    );
  }

  #onWhole(writer: Writer): Promise<unknown> {
    const { random, kernel } = writer;
    if (random.chance(0.4)) return this.#stat(writer);
    if (random.chance(0.5) || writer.isVictim) return this.#list(writer, random.below(4));
    const mode = 0o700 | random.below(0o100);
    return writer.record({ object: "mode", kind: "put", at: 0, value: modeCell(mode) }, () => kernel.chmod(this.#directory, mode));
  }

  async #stat(writer: Writer): Promise<void> {
    const changedUs = this.#changedUs;
    const [sawMode, sawFolders] = ["mode", "folders"].map((object) => writer.begin({ object, kind: "get", at: 0 }));
    const { mode, nlink, mtime, ctime } = await writer.kernel.stat(this.#directory);
    sawMode?.(modeCell(mode));
    sawFolders?.(nlink - 2);
    for (const [sec, nsec] of this.#stage.hasVictim ? [] : [mtime, ctime]) {
      const timeUs = Math.round((Number(sec) * 1e3 - wallStartMs) * 1e3 + nsec / 1e3);
      if (timeUs < changedUs)
        throw new SafetyViolation("times show changes", `${this.#directory} has the time ${timeUs} µs after a change at ${changedUs} µs`);
    }
  }

  async #list(writer: Writer, at: number): Promise<void> {
    const groups = this.#groups.slice(0, -1);
    const directory = (groups[0]?.paths[at] ?? "").slice(0, this.#directory.length);
    const ends = groups.map(({ object }) => writer.begin({ object, kind: "has", at }));
    const names = await writer.kernel.list(directory);
    for (const [index, { object }] of groups.entries()) ends[index]?.(Number(names.includes(`${object}-${at}`)));
  }
}

/** A cell begins as 0. */
function modeCell(mode: number): number {
  return (mode & 0o777) ^ directoryMode;
}
