/**
 * A draft is a copy that does not have its name yet. Its own name comes from the version of its
 * source, so a later run goes on with it only if the source has not changed.
 *
 * Invariant: no byte is written behind a checkpoint before all bytes in front of it are durable.
 * So the size of a draft tells how much of it is right, also after a power failure.
 */
import { hash } from "node:crypto";
import { constants } from "node:fs";
import { open, unlink } from "node:fs/promises";
import type { FileHandle } from "node:fs/promises";
import { CfsError, draftName, isDraftName } from "@cfs/core";
import { tryLock } from "@cfs/native/files";
import type { Content, Entry } from "../folder.ts";
import { withoutZeros } from "../pieces.ts";
import { errorOf } from "./system-errors.ts";

export const checkpointBytes: number = 64 << 20;
const isLockedByOther = -11;
/** The target will refuse the file again, and its draft would take the space of the others. */
const refusals: ReadonlySet<string> = new Set(["QUOTA", "NO_SPACE", "NOT_PERMITTED", "ACCESS_DENIED", "FILE_TOO_LARGE"]);

/** `old` is the name that release 0.2.0 gave it. */
export function draftNamesOf({ name, version }: Entry): { readonly draft: string; readonly old: string } {
  const id = hash("sha256", `${name}/${version}`).slice(0, 24);
  return { draft: draftName("sync", id), old: `.cfs-sync-${id}` };
}

export function isOldDraft(name: string): boolean {
  return name.startsWith(".cfs-") && /^\.cfs-sync-[\da-f]{24}$/.test(name);
}

export function isOwnDraft(name: string): boolean {
  return isOldDraft(name) || (isDraftName(name) && name.startsWith(draftName("sync", "0").slice(0, -1)));
}

/** Also those of clones, restores, sites and the S3 gateway. */
export function isAnyDraft(name: string): boolean {
  return isOldDraft(name) || isDraftName(name);
}

function checkpointBefore(offsetBytes: number): number {
  return offsetBytes - (offsetBytes % checkpointBytes);
}

function mustLock(file: FileHandle): void {
  if (tryLock(file.fd) === isLockedByOther) throw new CfsError("BUSY", "another sync copies it just now");
}

async function openDraft(path: Buffer): Promise<{ readonly file: FileHandle; readonly fromBytes: number }> {
  await using stack = new AsyncDisposableStack();
  const made = await open(path, "wx", 0o600).catch((reason: unknown) => {
    if ((reason as NodeJS.ErrnoException).code === "EEXIST") return null;
    throw reason;
  });
  let fromBytes = 0;
  let file = stack.use(made ?? (await open(path, constants.O_WRONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK).catch(() => null)));
  if (file !== null) mustLock(file);
  if (made === null) {
    const left = await file?.stat();
    // Another user may have put it there.
    if (left?.mode === (constants.S_IFREG | 0o600) && left.uid === process.geteuid?.() && left.nlink === 1)
      await file?.truncate((fromBytes = checkpointBefore(Math.max(0, left.size - 1))));
    else {
      await file?.close();
      await unlink(path);
      mustLock((file = stack.use(await open(path, "wx", 0o600))));
    }
  }
  stack.move();
  return { file: file as FileHandle, fromBytes };
}

/** `publish` runs when the bytes are durable, and while no other sync can take the draft. */
export async function writeDraft(
  path: Buffer,
  from: Entry,
  content: Content,
  mustSync: boolean,
  publish: () => Promise<void>,
): Promise<void> {
  const draft = await openDraft(path);
  await using file = draft.file;
  let [durableBytes, endBytes] = [draft.fromBytes, draft.fromBytes];
  const approach = async (offsetBytes: number): Promise<void> => {
    if (checkpointBefore(offsetBytes) <= durableBytes) return;
    await file.datasync();
    durableBytes = checkpointBefore(offsetBytes);
  };
  try {
    for await (const piece of content(draft.fromBytes)) {
      for (const { offsetBytes, bytes } of withoutZeros(piece)) {
        await approach(offsetBytes);
        for (let at = 0; at < bytes.length;) at += (await file.write(bytes, at, bytes.length - at, offsetBytes + at)).bytesWritten;
        endBytes = offsetBytes + bytes.length;
      }
    }
    if (endBytes < from.sizeBytes) {
      await approach(from.sizeBytes);
      await file.truncate(from.sizeBytes);
    }
    if (mustSync) await file.datasync();
    await publish();
  } catch (reason) {
    if (durableBytes === 0 || refusals.has(errorOf(reason).code)) await Promise.allSettled([unlink(path)]);
    throw reason;
  }
}
