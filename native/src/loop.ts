/**
 * Loop devices by system calls. They need root and Linux 5.12.
 *
 * A `node` is the path of a device node, which may lie on a file system with `nodev`. The calls
 * run off the event loop, and no descriptor of them enters this process.
 */
import { constants as files } from "node:fs";
import { constants } from "node:os";
import { CfsError, errnoName } from "@cfs/core";
import { loadAddon } from "./binding.ts";
import { descriptorCalls } from "./descriptor.ts";

interface LoopAddon {
  loopFindFree(control: Uint8Array): Promise<number>;
  loopAttach(node: Uint8Array, top: Uint8Array, path: Uint8Array, isReadOnly: boolean, limitBytes: number): Promise<number>;
  loopResize(node: Uint8Array, top: Uint8Array, path: Uint8Array): Promise<number>;
  loopDetach(node: Uint8Array): Promise<number>;
  threadBecomeFlusher(): number;
}

/** A regular file. The kernel follows no link in `path`, which is relative to `top`. */
export interface LoopImage {
  readonly top: string;
  readonly path: string;
}

const workingDirectory = -100;
const addon = (): LoopAddon => loadAddon() as LoopAddon;
const terminated = (path: string): Buffer => Buffer.from(`${path}\0`);

function checked(result: number, what: string, next = "see the log of the kernel"): number {
  if (result >= 0) return result;
  throw CfsError.fromErrno(-result, `${what} (${errnoName(-result)})`, { details: { next } });
}

/** `numbers` is MAJOR:MINOR. Only its owner may use the node. */
export function makeDeviceNode(node: string, kind: "block" | "character", numbers: string): void {
  const [major = 0, minor = 0] = numbers.split(":").map(Number);
  const device = ((minor & 0xff) | (major << 8) | ((minor & ~0xff) << 12)) >>> 0;
  const mode = (kind === "block" ? files.S_IFBLK : files.S_IFCHR) | 0o600;
  const result = descriptorCalls().fdMakeNode(workingDirectory, terminated(node), mode, device);
  checked(result, `the device node ${node} cannot be made`, "check its file system, and that the container is privileged");
}

/** The N of a loopN without a file. Another program can take it first. */
export async function findFreeLoop(controlNode: string): Promise<number> {
  return checked(await addon().loopFindFree(terminated(controlNode)), "the kernel gives no loop device", "load its module: modprobe loop");
}

/**
 * With direct I/O, and a shared flock(2) on the image for as long as the device has it. False if
 * another program has taken the device.
 */
export async function attachLoop(node: string, { top, path }: LoopImage, isReadOnly: boolean, limitBytes: number): Promise<boolean> {
  const result = await addon().loopAttach(terminated(node), terminated(top), terminated(path), isReadOnly, limitBytes);
  // ENXIO: it is just giving up a file, or was removed.
  if (result === -constants.errno.EBUSY || result === -constants.errno.ENXIO) return false;
  const next = result === -constants.errno.EAGAIN ? "end the program that has locked this file" : undefined;
  checked(result, `no loop device takes the file /${path}`, next);
  return true;
}

/** The device takes the present size of its image. */
export async function resizeLoop(node: string, { top, path }: LoopImage): Promise<void> {
  checked(await addon().loopResize(terminated(node), terminated(top), terminated(path)), `the loop device of /${path} cannot grow`);
}

/** The device gives up its image at its last close, after it has written its cache. */
export async function detachLoop(node: string): Promise<void> {
  const result = await addon().loopDetach(terminated(node));
  if (result !== -constants.errno.ENXIO) checked(result, "a loop device cannot be detached");
}

/**
 * From now on this thread, and what it starts, never waits for a block device to get memory.
 * False without CAP_SYS_RESOURCE.
 */
export function becomeIoFlusher(): boolean {
  return addon().threadBecomeFlusher() === 0;
}
