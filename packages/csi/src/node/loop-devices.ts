/**
 * The loop devices of block volumes (docs/internals/hand-over.md). Each has a node in the state
 * directory, and a target is a bind mount of that. The pods of a volume share one device.
 *
 * Invariants: a device has its node before it gets a file, and until it has given that up. A device
 * is ours only while the kernel shows its tag. One that a mount shows is never detached, because
 * its number could go to another volume.
 */
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { CfsError, Serial } from "@cfs/core";
import type { Logger } from "@cfs/core";
import { attachLoop, detachLoop, findFreeLoop, makeDeviceNode, resizeLoop } from "@cfs/native";
import type { LoopImage } from "@cfs/native";
import { quoted, refusal } from "../status.ts";
import { loopFolderName, loopNameText, newTag, readLoopName } from "./loop-names.ts";
import type { LoopName } from "./loop-names.ts";
import type { NodeMounts } from "./node-mounts.ts";
import type { Targets } from "./targets.ts";

export interface LoopDevicesParts {
  readonly mounts: Pick<NodeMounts, "mountpoint" | "serves">;
  readonly targets: Targets;
  readonly logger: Logger;
}

type Wanted = Omit<LoopName, "tag" | "disk">;

interface Known {
  readonly name: LoopName;
  /** "inherited": a thread of the last driver may still be about to attach it. */
  state: "inherited" | "attaching" | "settled" | "detaching";
}

const controlNumbers = "10:237";
const attemptsMax = 16;
const sectorBytes = 512;

/** Null while the device lacks this attribute. It sends no request to a mount. */
function attribute(disk: string, name: string): string | null {
  try {
    return readFileSync(`/sys/block/${disk}/${name}`, "utf8").trim();
  } catch (reason) {
    if (["ENOENT", "ENODEV", "ENXIO"].includes((reason as NodeJS.ErrnoException).code ?? "")) return null;
    throw CfsError.from(reason);
  }
}

export function isAttached({ disk, tag }: LoopName): boolean {
  return attribute(disk, "loop/sizelimit") === tag;
}

export function sizeBytesOf({ disk }: LoopName): number {
  return Number(attribute(disk, "size")) * sectorBytes;
}

/** It was detached while a program had it open. */
function isClosing({ disk }: LoopName): boolean {
  return attribute(disk, "loop/autoclear") === "1";
}

export class LoopDevices {
  readonly #parts: LoopDevicesParts;
  readonly #folder: string;
  readonly #known = new Set<Known>();
  readonly #detaches = new Serial();

  constructor(parts: LoopDevicesParts, stateFolder: string) {
    [this.#parts, this.#folder] = [parts, `${stateFolder}/${loopFolderName}`];
    mkdirSync(this.#folder, { recursive: true, mode: 0o700 });
    for (const name of readdirSync(this.#folder).map(readLoopName)) if (name !== null) this.#known.add({ name, state: "inherited" });
  }

  /** A device has an image in a living mount, or is about to. */
  get isAnyInUse(): boolean {
    return [...this.#known].some(
      ({ name, state }) => this.#parts.mounts.serves(name.device) && (state === "attaching" || isAttached(name)),
    );
  }

  nodeOf(name: LoopName): string {
    return `${this.#folder}/${loopNameText(name)}`;
  }

  /** The devices of an image in this mount. */
  of(path: string, device: string): LoopName[] {
    return [...this.#known].map(({ name }) => name).filter((name) => name.path === path && name.device === device && isAttached(name));
  }

  /** `show` must mount its node, or the next sweep detaches it. Only one call may run at a time. */
  async provide(wanted: Wanted, show: (name: LoopName) => void): Promise<void> {
    const found = this.of(wanted.path, wanted.device).filter(({ isReadOnly }) => isReadOnly === wanted.isReadOnly);
    const detaching = [...this.#known].filter(({ state }) => state === "detaching").map(({ name }) => name);
    // A second device would have a second cache.
    const closing = found.find((name) => detaching.includes(name) || isClosing(name));
    if (closing !== undefined)
      throw refusal("UNREACHABLE", `${closing.disk} of ${quoted(wanted.path)} is still open`, "try again, or end the program that has it");
    if (found[0] !== undefined) return show(found[0]);
    const control = `${this.#folder}/control`;
    if (!existsSync(control)) makeDeviceNode(control, "character", controlNumbers);
    for (let attempt = 0; attempt < attemptsMax; attempt++) {
      const name = { ...wanted, tag: newTag(), disk: `loop${await findFreeLoop(control)}` };
      const numbers = attribute(name.disk, "dev");
      if (numbers === null) continue;
      const known: Known = { name, state: "attaching" };
      makeDeviceNode(this.nodeOf(name), "block", numbers);
      this.#known.add(known);
      try {
        if (await attachLoop(this.nodeOf(name), this.#imageOf(name), name.isReadOnly, Number(name.tag))) return show(name);
      } finally {
        known.state = "settled";
      }
    }
    throw refusal(
      "UNREACHABLE",
      `${attemptsMax} free loop devices were gone before their use`,
      "try again, and check that /sys is mounted",
    );
  }

  resize(name: LoopName): Promise<void> {
    return resizeLoop(this.nodeOf(name), this.#imageOf(name));
  }

  /** Detaches the devices that no mount shows. The last close of one can wait for a server. */
  async sweep(): Promise<void> {
    if (this.#known.size === 0) return;
    const { targets, mounts } = this.#parts;
    targets.readTable();
    const detaches: Promise<void>[] = [];
    for (const known of this.#known) {
      const { name } = known;
      if (known.state === "attaching" || known.state === "detaching") continue;
      const hasImage = isAttached(name);
      if (hasImage) known.state = "settled";
      if (targets.some(({ loop }) => loop?.tag === name.tag)) continue;
      if (hasImage && !isClosing(name)) {
        known.state = "detaching";
        detaches.push(this.#detaches.run(() => this.#detach(known)));
      } else if (!hasImage && (known.state === "settled" || !mounts.serves(name.device))) this.#forget(known);
    }
    await Promise.all(detaches);
  }

  /** The next sweep repeats what fails. */
  async #detach(known: Known): Promise<void> {
    const { name } = known;
    try {
      if (isAttached(name)) await detachLoop(this.nodeOf(name));
      if (isAttached(name)) this.#parts.logger.info("a loop device ends at its last close", { disk: name.disk, path: name.path });
      else this.#forget(known);
    } catch (reason) {
      this.#parts.logger.warn("a loop device stays", { disk: name.disk, path: name.path, reason: CfsError.from(reason).text });
    } finally {
      known.state = "settled";
    }
  }

  #forget(known: Known): void {
    rmSync(this.nodeOf(known.name), { force: true });
    this.#known.delete(known);
  }

  #imageOf({ path }: LoopName): LoopImage {
    return { top: this.#parts.mounts.mountpoint, path: path.slice(1) };
  }
}
