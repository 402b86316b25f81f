/**
 * Reads one file for an administrator, now or in a snapshot, as the gateway reads an object.
 *
 * Invariant: the reader gets bytes that the file had at one moment, or an error before the last
 * piece. An encrypted object is refused, wherever its file lies.
 */
import { CfsError } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import type { CachedVfs, SnapshotFiles } from "@cfs/vfs";
import { contentOf } from "../encryption/content.ts";
import { openInode } from "../store/open-object.ts";
import { Store } from "../store/store.ts";
import { superuser } from "../store/walk.ts";
import { callerAs, directRequest } from "./direct-request.ts";

export interface Receiver {
  /** Once, before all bytes. */
  begin(sizeBytes: number): Promise<void>;
  /** The bytes are borrowed. */
  write(bytes: Uint8Array): Promise<void>;
}

/** What the readers of the store ask of a vfs, for a file of a snapshot. A handle is an inode. */
export async function snapshotVfs(files: SnapshotFiles, cut: number, ino: InodeNumber): Promise<CachedVfs> {
  const place = { cut, ino, top: 0 } as const;
  const [{ attributes }, inode] = [await files.status(place), await files.inode(place)];
  const vfs: Partial<Record<keyof CachedVfs, (...args: never[]) => unknown>> = {
    open: () => ({ handle: ino }),
    release: () => undefined,
    getAttributes: () => ({ attributes }),
    lacksXattr: (_: InodeNumber, name: string) => inode?.xattrNames.includes(name) !== true,
    getXattr: (_: InodeNumber, name: string) => files.xattr(place, name),
    setXattr: () => Promise.reject(new CfsError("READ_ONLY", "a snapshot cannot change")),
    read: (_: number, offsetBytes: number, lengthBytes: number) => files.read(place, offsetBytes, lengthBytes),
  };
  return vfs as unknown as CachedVfs;
}

export async function download(vfs: CachedVfs, ino: InodeNumber, receiver: Receiver): Promise<void> {
  const store = new Store();
  const { attributes } = await vfs.getAttributes(ino, false);
  await using open = await openInode({ store, vfs, name: "", ino, attributes, caller: superuser, tenant: null }, ino);
  if (open.object.encrypted !== null) {
    const next = "download it with an S3 client";
    throw new CfsError("NO_KEY", "this object is encrypted, and only S3 gateways get its key", { details: { next } });
  }
  const request = directRequest({ operation: "GetObject", bucket: "", caller: callerAs(superuser, { vfs, root: ino, tenant: "" }) });
  const content = await contentOf(store, request, open);
  await receiver.begin(content.object.sizeBytes);
  for await (const piece of content.pieces(0, content.object.sizeBytes)) {
    try {
      for (const bytes of piece.parts) await receiver.write(bytes);
    } finally {
      piece.release();
    }
  }
}
