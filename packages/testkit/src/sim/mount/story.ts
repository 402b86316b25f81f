/**
 * A program that is the only writer of its directory, and keeps a copy of that tree after each
 * call. A snapshot must show one of these copies.
 *
 * It also counts in a file, and notes what other stories have counted: an effect on one mount whose
 * cause is on another one.
 */
import { CfsError } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";

import type { TrashId } from "@cfs/namespace";
import type { SimRandom } from "../engine/sim-random.ts";
import { SafetyViolation } from "../violation.ts";
import type { Mounted } from "./mount-node.ts";
import { superuser } from "./mount-user.ts";
import { PathShell } from "./path-shell.ts";

/** The content of each file by its path. A directory has a slash at its end, and no content. */
export type Tree = Readonly<Record<string, string>>;

export interface StoryTrash {
  /** It has all that is deleted from now on. */
  isSet: boolean;
  readonly restored: TrashId[];
}

export interface StoryParts {
  readonly random: SimRandom;
  /** Those of all lives of all mounts. */
  readonly all: readonly Story[];
  readonly thinkMeanUs: number;
  /** A transaction waits for the whole cut, and so does all that comes behind it. */
  readonly hasTransactions: boolean;
  readonly trash: StoryTrash;
}

/** The names of hard links share it. */
interface File {
  text: string;
}

const folders = ["a", "a/in", "b", "c"] as const;
const namesPerFolder = 2;
/** In the inode, and in extents. */
const writeSizes = [12, 3_000, 9_000] as const;
const digits = 8;
const lightSteps = ["count", "count", "follow", "follow", "write"] as const;
const allSteps = [...lightSteps, "write", "write", "cut", "unlink", "rename", "link"] as const;
const plain = { killSetId: false, fromPageCache: false, appends: false } as const;

export class Story {
  readonly name: string;
  readonly mount: Mounted;
  /** After each call that has returned, with the state before the first one in front. */
  readonly trees: Tree[] = [{}];
  /** Of the folder `a`, which has snapshots of its own. */
  folder: InodeNumber | null = null;
  isIdle = false;
  /** The tree after the call that is under way. */
  #next: Tree | null = null;
  readonly #parts: StoryParts;
  readonly #shell: PathShell;
  readonly #directories = new Set<string>();
  readonly #files = new Map<string, File>();
  /** The file that each path has lost last, while the trash must have it. */
  readonly #deleted = new Map<string, { readonly file: File; readonly ino: InodeNumber }>();
  #isStopped = false;

  constructor(parts: StoryParts, mount: Mounted) {
    this.#parts = parts;
    this.mount = mount;
    this.name = `story${mount.node.process.id}-${mount.life}`;
    this.#shell = new PathShell(mount.vfs);
  }

  get isAlive(): boolean {
    return this.mount.node.mounted === this.mount;
  }

  /** The trees from this number on, also that of a call which has not returned yet. */
  since(number: number): Tree[] {
    return [...this.trees.slice(number), ...(this.#next === null ? [] : [this.#next])];
  }

  stop(): void {
    this.#isStopped = true;
  }

  async work(): Promise<void> {
    const { random, thinkMeanUs } = this.#parts;
    for (const path of [this.name, ...folders.map((folder) => `${this.name}/${folder}`)]) {
      this.#directories.add(path);
      await this.#call(() => this.#shell.mkdir(path));
    }
    this.folder = (await this.#shell.stat(`${this.name}/a`)).ino;
    // A file in that folder whose first name is outside.
    await this.#write(`${this.name}/b/linked`, 0, "first");
    this.#files.set(`${this.name}/a/linked`, this.#files.get(`${this.name}/b/linked`) as File);
    await this.#call(() => this.#shell.link(`${this.name}/b/linked`, `${this.name}/a/linked`));
    while (!this.#isStopped) {
      await new Promise<void>((resolve) => this.mount.node.process.after(random.exponential(thinkMeanUs), resolve));
      for (let left = random.between(1, 4); left > 0; left--) await this.#step();
    }
    await this.mount.vfs.syncAll();
    this.isIdle = true;
  }

  /** The model has the change already. */
  async #call(call: () => unknown): Promise<void> {
    const next: Record<string, string> = {};
    for (const path of this.#directories) next[`${path}/`] = "";
    for (const [path, { text }] of this.#files) next[path] = text;
    this.#next = next;
    this.mount.session.checkLeases();
    await call();
    this.#next = null;
    this.trees.push(next);
  }

  async #step(): Promise<void> {
    const { random } = this.#parts;
    const drawPath = (): string => `${this.name}/${random.pick(folders)}/f${random.below(namesPerFolder)}`;
    const [path, other, shell] = [drawPath(), drawPath(), this.#shell];
    const file = this.#files.get(path);
    const kind = random.pick(this.#parts.hasTransactions ? allSteps : lightSteps);
    const lost = [...this.#deleted].find(([name]) => !this.#files.has(name));
    if (lost !== undefined && random.chance(0.2)) return this.#restore(lost[0], lost[1].file, lost[1].ino);
    if (kind === "count") return this.#write(`${this.name}/c/count`, 0, String(this.trees.length).padStart(digits));
    if (kind === "follow") return this.#follow();
    if (kind === "write" || file === undefined) {
      const text = "".padEnd(random.pick(writeSizes), `${this.trees.length},`);
      return this.#write(random.chance(0.1) ? `${this.name}/b/linked` : path, random.pick([0, 0, 2_000]), text);
    }
    if (kind === "cut") {
      file.text = file.text.slice(0, random.pick([0, 2_500]));
      return this.#call(() => shell.change(path, { sizeBytes: file.text.length }));
    }
    if (kind === "unlink" || this.#files.get(other) === file || (kind === "link" && this.#files.has(other))) {
      await this.#noteLoss(path);
      this.#files.delete(path);
      return this.#call(() => shell.remove(path));
    }
    await this.#noteLoss(other);
    this.#files.set(other, file);
    if (kind === "rename") this.#files.delete(path);
    return this.#call(() => shell[kind](path, other));
  }

  async #noteLoss(path: string): Promise<void> {
    const file = this.#files.get(path);
    if (file === undefined || !this.#parts.trash.isSet) return;
    this.mount.session.checkLeases();
    this.#deleted.set(path, { file, ino: (await this.#shell.stat(path)).ino });
  }

  async #restore(path: string, file: File, ino: InodeNumber): Promise<void> {
    const { vfs, session } = this.mount;
    session.checkLeases();
    const [parent, name] = await this.#shell.place(path);
    await vfs.whenDurable();
    const { entries } = await session.askTrash({ action: "list", path: "", parent, caller: superuser, after: null });
    const entry = entries.find((one) => one.ino === ino && one.name === name);
    if (entry === undefined) throw new SafetyViolation("the trash keeps", `${path} is not in the trash`);
    const id = { parent, name, ino, timeUs: entry.timeUs };
    this.#deleted.delete(path);
    this.#files.set(path, file);
    await this.#call(() => vfs.restore(id, parent, name, superuser));
    await vfs.whenDurable();
    this.#parts.trash.restored.push(id);
    session.checkLeases();
    const { [path]: text } = await this.#shell.tree(path);
    if (text !== file.text.replaceAll("\0", ".")) throw new SafetyViolation("the trash keeps", `${path} has come back with other bytes`);
  }

  async #write(path: string, offsetBytes: number, text: string): Promise<void> {
    const { vfs } = this.mount;
    const file = this.#files.get(path) ?? { text: "" };
    let handle = 0;
    this.#files.set(path, file);
    await this.#call(async () => (handle = await this.#shell.open(path)));
    file.text = file.text.slice(0, offsetBytes).padEnd(offsetBytes, "\0") + text + file.text.slice(offsetBytes + text.length);
    await this.#call(() => vfs.write(handle, offsetBytes, Buffer.from(text), plain));
    await vfs.release(handle);
  }

  async #follow(): Promise<void> {
    const other = this.#parts.all.findLast(({ mount }) => mount.node !== this.mount.node);
    if (other === undefined) return;
    const path = `${other.name}/c/count`;
    this.mount.session.checkLeases();
    const seen = await this.#shell.tree(path).catch((reason: unknown): Tree => {
      if (reason instanceof CfsError && reason.code === "NOT_FOUND") return {};
      throw reason;
    });
    const count = Number.parseInt(seen[path] ?? "");
    if (count > 0) await this.#write(`${this.name}/b/seen-${other.name}`, 0, String(count).padStart(digits));
  }
}

/** Null if every count that a story has seen is in the tree too. */
export function effectWithoutCause(tree: Tree): string | null {
  for (const [path, seen] of Object.entries(tree)) {
    const other = /\/seen-(.*)$/.exec(path)?.[1];
    const count = Number(tree[`${other}/c/count`] ?? 0);
    if (other !== undefined && Number(seen) > count) return `${path} is ${Number(seen)}, but that story has counted to ${count}`;
  }
  return null;
}
