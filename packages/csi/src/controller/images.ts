/**
 * The image of a block volume: a sparse file that a node puts on a loop device. Its size bounds it,
 * so it has no quota of its own, and a rewrite of a full image cannot meet one.
 *
 * Invariant: an image never shrinks, even if a stalled call goes on after a later one.
 */
import { constants } from "node:fs";
import { formatBytes, unless } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { refusal } from "../status.ts";
import { superuser } from "./cluster-link.ts";
import type { ClusterLink } from "./cluster-link.ts";
import { imageName } from "./layout.ts";

export const imageUnitBytes = 4096;
/** That of a file. */
const imageBytesMax = 2 ** 52;

/** By the first part of the name of a setting. */
const whyHarmful: Readonly<Partial<Record<string, string>>> = {
  retention: "it would lock the disk",
  cache: "it would delete the disk",
};
const whyUseless: Readonly<Partial<Record<string, string>>> = {
  quota: "the size of the disk is its limit",
  trash: "no trash sees the files in a disk",
};

const policyOf = (setting: string): string => setting.replace(/[.=].*/s, "");

export function mustSuitImage(settings: readonly string[]): void {
  for (const word of settings) {
    const why = whyHarmful[policyOf(word)] ?? whyUseless[policyOf(word)];
    if (why !== undefined) throw refusal("INVALID", `a block volume cannot have ${word}, because ${why}`, "use another StorageClass");
  }
}

/** For the settings that an image would inherit in this directory. */
export function mustSuitImages(inherited: readonly { readonly name: string; readonly from: string }[], path: string): void {
  for (const { name, from } of inherited) {
    const why = whyHarmful[policyOf(name)];
    if (why !== undefined)
      throw refusal("INVALID", `a block volume cannot lie below the ${name} of ${from}, because ${why}`, `see: cfs policy show ${path}`);
  }
}

export function checkedImageSize(sizeBytes: number): number {
  if (sizeBytes <= imageBytesMax) return sizeBytes;
  throw refusal("RANGE", `a block volume cannot have ${formatBytes(sizeBytes)}`, `ask for at most ${formatBytes(imageBytesMax)}`);
}

export async function makeImage({ connected: { vfs } }: ClusterLink, data: InodeNumber): Promise<void> {
  const node = { kind: "file", mode: 0o600, umask: 0, rdev: 0, target: null } as const;
  const made = await unless(["EXISTS"], () => vfs.makeNode(data, imageName as Name, node, superuser));
  if (made !== null) vfs.forget(made.attributes.ino, 1);
}

/** Durable when it resolves. It takes a path, because the file may have been replaced. */
export async function growImage(link: ClusterLink, path: string, sizeBytes: number): Promise<void> {
  const { vfs } = link.connected;
  const image = await link.file(path);
  if (image === null) throw refusal("BUSY", `${path} is missing, or is no regular file`, "put the image back, or restore a snapshot");
  if (image.sizeBytes >= sizeBytes) return;
  const { handle } = await vfs.open(image.ino, constants.O_WRONLY, superuser);
  try {
    // Unlike a truncate, this cannot cut off what another call has added meanwhile.
    await vfs.allocate(handle, 0, sizeBytes - 1, 1, superuser);
    await vfs.sync(handle, false);
  } finally {
    await vfs.release(handle);
  }
}
