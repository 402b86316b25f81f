/** At the end of a run: lost+found has what the applied commands of all redos have put there. */
import { rootInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { namesIn } from "@cfs/vfs";
import type { Vfs } from "@cfs/vfs";

import { SafetyViolation } from "../violation.ts";
import type { Submitted } from "./late-watch.ts";
import { superuser } from "./mount-user.ts";

/** Only files that got writes count: names come and go with later renames and unlinks. */
export async function checkLostFound(vfs: Vfs, applied: readonly Submitted[]): Promise<void> {
  const expected = new Map<InodeNumber, Buffer>();
  for (const { command, bytes } of applied) {
    if (command.type === "setAttributes") expected.set(command.ino, resized(expected.get(command.ino), command.sizeBytes ?? 0));
    if (command.type !== "write") continue;
    const before = expected.get(command.ino);
    const content = resized(before, Math.max(before?.length ?? 0, command.offsetBytes + bytes.length));
    content.set(bytes, command.offsetBytes);
    expected.set(command.ino, content);
  }
  if (expected.size === 0) return;
  const found = await filesBelow(vfs, (await vfs.lookup(rootInode, "lost+found" as Name, superuser)).attributes.ino);
  for (const [ino, content] of expected) {
    if (!found.includes(ino)) throw new SafetyViolation("late changes last", `inode ${ino} is not below lost+found`);
    const read = await vfs.read((await vfs.open(ino, 0, superuser)).handle, 0, 1 << 20);
    if (!Buffer.concat(read.parts).equals(content)) throw new SafetyViolation("late changes last", `inode ${ino} has other bytes`);
    read.release();
  }
}

function resized(content: Buffer | undefined, sizeBytes: number): Buffer {
  return Buffer.concat(content === undefined ? [Buffer.alloc(0)] : [content], sizeBytes);
}

async function filesBelow(vfs: Vfs, directory: InodeNumber): Promise<InodeNumber[]> {
  const files: InodeNumber[] = [];
  for (const name of await namesIn(vfs, directory, superuser)) {
    if (name === "." || name === "..") continue;
    const { ino, kind } = (await vfs.lookup(directory, name, superuser)).attributes;
    files.push(...(kind === "directory" ? await filesBelow(vfs, ino) : [ino]));
  }
  return files;
}
