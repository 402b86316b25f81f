/**
 * Sets a volume back to one of its snapshots. A copy of the snapshot replaces the image.
 *
 * Invariant: one version of the record changes image and size. Before it the copy is garbage, and
 * after it the old image is. So a kill leaves the old content or the new one, and no lost space.
 */
import { CfsError } from "@cfs/core";
import { inUse } from "./catalog.ts";
import type { Catalog } from "./catalog.ts";
import { contentOf, identityOf, mustBeReady } from "./volume-record.ts";
import type { VolumeRecord } from "./volume-record.ts";

/** The caller has the lock of the volume. */
export async function rollBack(catalog: Catalog, old: VolumeRecord, snapshot: string): Promise<VolumeRecord> {
  const { backend } = catalog.parts;
  mustBeReady(old);
  const { image: baseImage, sizeBytes } = contentOf(old, snapshot);
  if ((await catalog.lastingAttachments(old)).length > 0) throw inUse(old);
  await catalog.mustBeUnread(old.image, old.name);
  // A copy puts a mark on its source.
  await backend.mustBeChangeable(baseImage);
  await prepareRemoval(catalog, old.image, old.name);
  const image = await backend.newImageId(baseImage);
  const record = await catalog.save(old, { garbage: image });
  await backend.createImage(image, baseImage);
  const fields = { image, baseImage, sizeBytes, firstImage: identityOf(old), attachments: [], garbage: old.image };
  return catalog.removeGarbage(await catalog.save(record, fields, "rolled-back", snapshot));
}

/** Garbage that cannot be removed blocks its volume, so the steps that can fail come first. */
export async function prepareRemoval({ parts: { backend } }: Catalog, image: string, name: string): Promise<void> {
  await backend.mustBeChangeable(image);
  try {
    await backend.separateCopies(image);
  } catch (cause) {
    const { code } = CfsError.from(cause);
    if (code !== "QUOTA") throw cause;
    throw new CfsError(code, `${name} is unchanged, because the volumes and snapshots that share its data would exceed a quota`, {
      cause,
      details: { next: "raise the quota, or delete snapshots and clones; to see which quota is full: cfs admin quota list" },
    });
  }
}
