/**
 * The places at which volumes are published: bind mounts of directories of the node's mount, or of
 * the nodes of its loop devices.
 *
 * The kernel's table says what is mounted. It is read at the start, and then only for a mount that
 * this process has not made. Invariant: nothing here sends a request to a mount.
 */
import { lstatSync, mkdirSync, readFileSync, realpathSync, rmdirSync, unlinkSync, writeFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { CfsError, isInside, unescapeOctal } from "@cfs/core";
import { bindFlags, bindMount, deviceMountedAt, fuseUnmount } from "@cfs/native";
import type { BindFlag } from "@cfs/native";
import { quoted, refusal, required } from "../status.ts";
import { loopFolderName, readLoopName } from "./loop-names.ts";
import type { LoopName } from "./loop-names.ts";

export interface Published {
  /** The directory or the image in cfs. */
  readonly path: string;
  /** Null for a directory. */
  readonly loop: LoopName | null;
  /** Of the mount that has `path`. */
  readonly device: string;
  /** In the order of `bindFlags`. */
  readonly flags: readonly BindFlag[];
}

const pathBytesMax = 4095;

function codeOf(reason: unknown): string {
  return (reason as NodeJS.ErrnoException).code ?? "EIO";
}

function failure(what: string, cause: unknown): CfsError {
  return CfsError.fromErrno(-((cause as NodeJS.ErrnoException).errno ?? -5), `${what} (${codeOf(cause)})`, { cause });
}

export class Targets {
  readonly #ownFolder: string;
  readonly #byTarget = new Map<string, Published>();

  constructor(ownFolder: string) {
    this.#ownFolder = ownFolder;
    this.readTable();
  }

  /** Fields: id, parent, MAJOR:MINOR, root, mount point, options, …, "-", type (proc(5)). */
  readTable(): void {
    this.#byTarget.clear();
    for (const line of readFileSync("/proc/self/mountinfo", "utf8").split("\n")) {
      const isDirectory = line.includes(" - fuse.cfs ");
      if (!isDirectory && !line.includes(`/${loopFolderName}/`)) continue;
      const [, , device = "", root = "", target = "", options = ""] = line.split(" ").map(unescapeOctal);
      const flags = bindFlags.filter((flag) => options.split(",").includes(flag));
      const path = root.replace(/\/\/deleted$/, "");
      const loop = isDirectory ? null : readLoopName(basename(path));
      if (loop !== null) this.#byTarget.set(target, { path: loop.path, loop, device: loop.device, flags: loop.isReadOnly ? ["ro"] : [] });
      else if (isDirectory && root !== "/") this.#byTarget.set(target, { path, loop, device, flags });
    }
  }

  some(isWanted: (published: Published) => boolean): boolean {
    for (const published of this.#byTarget.values()) if (isWanted(published)) return true;
    return false;
  }

  /** The targets at which a directory or an image is mounted now. */
  of(path: string): [target: string, published: Published][] {
    return [...this.#byTarget].filter(([target, published]) => published.path === path && deviceMountedAt(target) !== null);
  }

  /** The path as the kernel names it. Null if its parent does not exist. */
  resolve(text: string): string | null {
    const names = required(text, "target path").replace(/\/$/, "").split("/");
    const isNormal = names.length > 1 && names.every((name, at) => (at === 0 ? name === "" : !["", ".", ".."].includes(name)));
    if (!isNormal || text.includes("\0") || Buffer.byteLength(text) > pathBytesMax)
      throw refusal(
        "INVALID",
        `${quoted(text)} is no target path`,
        `use an absolute path without "." and "..", with at most ${pathBytesMax} bytes`,
      );
    const outside = (path: string): string => {
      if (!isInside(path, this.#ownFolder) && !isInside(this.#ownFolder, path)) return path;
      throw refusal("INVALID", `${quoted(text)} overlaps with the state directory`, "use another target path");
    };
    const parent = dirname(outside(text));
    try {
      return outside(join(realpathSync.native(parent), basename(text)));
    } catch (cause) {
      if (cause instanceof CfsError) throw cause;
      if (["ENOENT", "ENOTDIR"].includes(codeOf(cause))) return null;
      throw failure(`${quoted(parent)} cannot be examined`, cause);
    }
  }

  /** Null if nothing is mounted there. BUSY if it is no volume. */
  at(target: string): Published | null {
    const device = deviceMountedAt(target);
    if (device === null) this.#byTarget.delete(target);
    else if (this.#byTarget.get(target)?.device !== device) this.readTable();
    const published = this.#byTarget.get(target) ?? null;
    // The node of a loop device lies on another file system, so the table has just been read.
    if (device === null || (published !== null && (published.loop !== null || published.device === device))) return published;
    throw refusal("BUSY", `${quoted(target)} has a mount that is no volume of cfs`, "unmount it, or use another target path");
  }

  bind(sourceFd: number, target: string, published: Published): void {
    try {
      if (published.loop === null) mkdirSync(target, { mode: 0o750 });
      else writeFileSync(target, "", { flag: "wx", mode: 0o600 });
    } catch (cause) {
      if (codeOf(cause) !== "EEXIST") throw failure(`${quoted(target)} cannot be made`, cause);
    }
    bindMount(sourceFd, target, published.flags);
    this.#byTarget.set(target, published);
  }

  /** It removes only an empty directory or an empty file, so no data can be lost. */
  async remove(target: string): Promise<void> {
    while (this.at(target) !== null) await fuseUnmount(target, { lazy: true });
    try {
      const found = lstatSync(target);
      if (found.isFile() && found.size === 0) unlinkSync(target);
      else rmdirSync(target);
    } catch (cause) {
      if (codeOf(cause) !== "ENOENT") throw failure(`${quoted(target)} is unmounted, but cannot be removed`, cause);
    }
  }
}
