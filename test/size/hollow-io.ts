/**
 * Makes an Io see the fragments of hollow drives. Journals, and the containers for new data of
 * mounts, take their usual way.
 */
import { setImmediate } from "node:timers/promises";
import type { Io, IoFile } from "@cfs/storage";
import type { HollowDrive } from "./hollow-drive.ts";
import { slotBytes } from "./layout.ts";

export interface HollowContainer {
  readonly drive: HollowDrive;
  readonly number: number;
}

export function containerAt(drives: readonly HollowDrive[], path: string): HollowContainer | null {
  const digits = /\/c(\d+)\.cfs$/.exec(path)?.[1];
  const drive = drives.find((one) => path.startsWith(`${one.path}/segments/`));
  return digits === undefined || drive === undefined ? null : { drive, number: Number(digits) };
}

/** Changes `io` itself, so it keeps its class and all its other methods. */
export function makeHollow(io: Io, drives: readonly HollowDrive[]): void {
  const [open, read, write, allocate] = [io.open.bind(io), io.read.bind(io), io.write.bind(io), io.allocate.bind(io)];
  const [punch, truncate, unlink] = [io.punch.bind(io), io.truncate.bind(io), io.unlink.bind(io)];
  const hollow = new WeakMap<IoFile, HollowContainer>();
  const free = (one: HollowContainer | null | undefined, begin: number, end: number): void => one?.drive.free(one.number, begin, end);

  async function readHollow({ drive, number }: HollowContainer, ...[file, target, atBytes]: Parameters<Io["read"]>): Promise<number> {
    // A real read lets other work run too.
    await setImmediate();
    if (drive.fill(number, target, atBytes) === target.length) return target.length;
    const count = await read(file, target, atBytes);
    drive.fill(number, target, atBytes);
    return count;
  }

  async function writeHollow({ drive, number }: HollowContainer, ...[file, views, beginBytes]: Parameters<Io["write"]>): Promise<void> {
    let atBytes = beginBytes;
    for (let view of views) {
      for (; drive.absorb(number, view, atBytes); atBytes += slotBytes) view = view.subarray(slotBytes);
      if (view.length > 0) await write(file, [view], atBytes);
      atBytes += view.length;
    }
  }

  io.open = async (path, options) => {
    const [file, container] = [await open(path, options), containerAt(drives, path)];
    // A drive thread would read the holes.
    if (drives.some((drive) => path === `${drive.path}/segments/.`)) return Object.defineProperty(file, "lend", { value: undefined });
    const heldBytes = slotBytes * (container?.drive.held(container.number).length ?? 0);
    if (container === null || (options.lifetime !== "oldData" && heldBytes === 0)) return file;
    hollow.set(file, container);
    return Object.defineProperty(file, "allocatedBytes", { value: (file.allocatedBytes ?? 0) + heldBytes });
  };
  io.read = (file, target, atBytes) => {
    const container = hollow.get(file);
    return container === undefined ? read(file, target, atBytes) : readHollow(container, file, target, atBytes);
  };
  io.write = (file, views, atBytes) => {
    const container = hollow.get(file);
    return container === undefined ? write(file, views, atBytes) : writeHollow(container, file, views, atBytes);
  };
  io.allocate = (file, atBytes, lengthBytes) =>
    hollow.has(file) ? truncate(file, atBytes + lengthBytes) : allocate(file, atBytes, lengthBytes);
  io.punch = (file, atBytes, lengthBytes) => {
    free(hollow.get(file), atBytes, atBytes + lengthBytes);
    return punch(file, atBytes, lengthBytes);
  };
  io.truncate = (file, sizeBytes) => {
    free(hollow.get(file), sizeBytes, Infinity);
    return truncate(file, sizeBytes);
  };
  io.unlink = (path) => unlink(path).then(() => free(containerAt(drives, path), 0, Infinity));
}
