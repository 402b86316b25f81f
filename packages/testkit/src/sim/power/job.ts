/**
 * A job that changes a tree and publishes it without an fsync, and the check that the tree is whole
 * if it is published.
 */
import { unless } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import type { SimRandom } from "../engine/sim-random.ts";
import { plainFile } from "../mount/crowd-program.ts";
import type { Mounted } from "../mount/mount-node.ts";
import { superuser } from "../mount/mount-user.ts";
import { PathShell } from "../mount/path-shell.ts";
import { SafetyViolation } from "../violation.ts";

type Step = (shell: PathShell, folder: string) => Promise<unknown>;

const folder = "jobs/draft/parts/one/deep";

async function makeSymlink(shell: PathShell, path: string): Promise<void> {
  const node = { ...plainFile, kind: "symlink", target: Buffer.from("old") } as const;
  shell.vfs.forget((await shell.vfs.makeNode(...(await shell.place(path)), node, superuser)).attributes.ino, 1);
}

const changes: Readonly<Record<string, Step>> = {
  "a closed file": (shell, at) => shell.write(`${at}/new`, "new"),
  "a symbolic link": (shell, at) => makeSymlink(shell, `${at}/new`),
  "a directory": (shell, at) => shell.mkdir(`${at}/new`),
  "a mode": (shell, at) => shell.change(`${at}/old`, { mode: 0o400 }),
  "the mode of a directory": (shell, at) => shell.change(at, { mode: 0o700 }),
  "the owner of a symbolic link": (shell, at) => shell.change(`${at}/link`, { uid: 7 }),
  "an attribute": (shell, at) => shell.tag(`${at}/old`, "new"),
  "a delete": (shell, at) => shell.remove(`${at}/old`),
  "a truncate": (shell, at) => shell.change(`${at}/old`, { sizeBytes: 1 }),
  "a move out of the tree": (shell, at) => shell.rename(`${at}/old`, "outside/old"),
};

/** By the path that appears. */
const markers: Readonly<Record<string, (shell: PathShell) => Promise<unknown>>> = {
  "jobs/draft/_SUCCESS": (shell) => shell.write("jobs/draft/_SUCCESS", ""),
  "jobs/latest": (shell) => makeSymlink(shell, "jobs/latest"),
  "jobs/done": (shell) => shell.rename("jobs/draft", "jobs/done"),
};

/** All that the changes touch. */
async function describe(shell: PathShell, at: string): Promise<string> {
  const nodes = ["", "/old", "/new", "/link"].map(async (name) => {
    const found = await unless(["NOT_FOUND"], () => shell.stat(at + name));
    return found && [found.kind, found.mode, found.uid, found.kind === "file" ? Object.values(await shell.tree(at + name)) : null];
  });
  return JSON.stringify(await Promise.all(nodes));
}

export class Job {
  readonly change: string;
  readonly #marker: string;
  #expected = "";

  constructor(random: SimRandom) {
    this.change = random.pick(Object.keys(changes));
    this.#marker = random.pick(Object.keys(markers));
  }

  /** Makes the tree durable, and returns the directory of the last change. */
  async prepare({ vfs }: Mounted): Promise<InodeNumber> {
    const [shell, names] = [new PathShell(vfs), folder.split("/")];
    await shell.mkdir("outside");
    for (let depth = 1; depth <= names.length; depth++) await shell.mkdir(names.slice(0, depth).join("/"));
    // A look at the real folder after its change could wait for the server, and so hide a fault.
    await shell.mkdir("model");
    for (const at of [folder, "model"]) await shell.write(`${at}/old`, "old").then(() => makeSymlink(shell, `${at}/link`));
    await changes[this.change]?.(shell, "model");
    this.#expected = await describe(shell, "model");
    await vfs.syncAll();
    return (await shell.stat(folder)).ino;
  }

  async publish({ vfs }: Mounted): Promise<void> {
    const shell = new PathShell(vfs);
    await changes[this.change]?.(shell, folder);
    await markers[this.#marker]?.(shell);
  }

  /** Returns whether the tree is published. */
  async check({ vfs }: Mounted): Promise<boolean> {
    const shell = new PathShell(vfs);
    if ((await unless(["NOT_FOUND"], () => shell.stat(this.#marker))) === null) return false;
    const found = await describe(shell, this.#marker === "jobs/done" ? folder.replace("draft", "done") : folder);
    if (found === this.#expected) return true;
    throw new SafetyViolation("a published tree is whole", `${this.#marker} has outlasted ${this.change}: ${found}, not ${this.#expected}`);
  }
}
