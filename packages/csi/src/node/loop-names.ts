/**
 * The name of the device node of a block volume: `TAG.loopN.MAJOR:MINOR.ro|rw.PATH`, with the path
 * in base64url. One mknod writes all of it, and the table of mounts shows it for each target.
 *
 * The next release reads these names while pods use them, so the format never changes.
 */
import { randomInt } from "node:crypto";

export interface LoopName {
  /**
   * The size limit of the device, which no image reaches. The kernel sets it together with the
   * file, and shows it without a request to the mount. So it proves whose device this is.
   */
  readonly tag: string;
  /** As in /sys/block. */
  readonly disk: string;
  /** Of the mount that has the image. */
  readonly device: string;
  readonly isReadOnly: boolean;
  /** Of the image in cfs. */
  readonly path: string;
}

export const loopFolderName = "loops";

/** Above 4 EiB, and exact as a number. */
export function newTag(): string {
  return String(2n ** 62n + 1024n * BigInt(randomInt(2 ** 48 - 1)));
}

export function loopNameText({ tag, disk, device, isReadOnly, path }: LoopName): string {
  return [tag, disk, device, isReadOnly ? "ro" : "rw", Buffer.from(path).toString("base64url")].join(".");
}

/** Null for any other text. */
export function readLoopName(text: string): LoopName | null {
  const [, tag, disk = "", device = "", access, path = ""] = /^(\d{19})\.(loop\d+)\.(\d+:\d+)\.(r[ow])\.([\w-]+)$/.exec(text) ?? [];
  return tag === undefined ? null : { tag, disk, device, isReadOnly: access === "ro", path: Buffer.from(path, "base64url").toString() };
}
