/** The calls on open files. */
import { constants } from "node:fs";
import { crc32 } from "node:zlib";
import { CfsError } from "@cfs/core";
import type { FileHandle, FileSystem } from "@cfs/library";
import { keyOf } from "@cfs/library/file-keys";
import { copyXattrs } from "@cfs/library/replacements";
import { unlessCode } from "./call.ts";
import type { Call, Handlers } from "./call.ts";
import { payloadBytesMax } from "./frame-format.ts";
import { KeptWrites } from "./kept-writes.ts";
import { LongRead } from "./long-read.ts";
import { isAt, parentOf, withParents } from "./name-calls.ts";
import { accessOf, reopen } from "./open-files.ts";
import type { OpenFiles } from "./open-files.ts";
import { markBytesMax } from "./requests.ts";
import type { FileName, Requests, WriteMark } from "./requests.ts";
import type { Slabs } from "./slabs.ts";

const { O_CREAT, O_EXCL, O_TRUNC } = constants;
const sticky = 0o1000;
const creations: Readonly<Record<string, number>> = { w: O_CREAT | O_TRUNC, a: O_CREAT, x: O_CREAT | O_EXCL };

/** A draft fails where a plain write would, and does so before the work. */
function replacedAt(fs: FileSystem, path: Buffer): Promise<FileHandle | null> {
  return unlessCode(["ENOENT"], fs.open(path, constants.O_WRONLY));
}

async function takeRights(fs: FileSystem, path: Buffer, old: FileHandle, draft: FileHandle): Promise<void> {
  const [{ uid, gid, mode }, own, parent] = [await old.stat(), await draft.stat(), await fs.stat(parentOf(path))];
  if ((parent.mode & sticky) !== 0 && ![0, uid, parent.uid].includes(own.uid))
    throw new CfsError("NOT_PERMITTED", "in a sticky directory, only the owner of a file can replace it");
  const hasGroup = own.gid === gid || (await unlessCode(["EPERM"], draft.chown(-1, gid))) !== null;
  await copyXattrs(fs, old, draft);
  // Another group must not get the rights of the old one.
  await draft.chmod(hasGroup ? mode & 0o777 : (mode & 0o707) | ((mode & 0o7) << 3));
  if (own.uid !== uid) await unlessCode(["EPERM"], draft.chown(uid, -1));
}

async function open(
  files: OpenFiles,
  kept: KeptWrites,
  { path, flags, replaces, note }: Requests["open"],
  { fs, channel, owner }: Call,
): Promise<object> {
  files.mustHaveRoom();
  const creation = (await isAt(fs, path, note)) ? 0 : (creations[flags.charAt(0)] ?? 0);
  await using old = replaces === undefined ? null : await replacedAt(fs, replaces);
  const attempt = (): Promise<FileHandle> => fs.open(path, accessOf(flags) | creation, old === null ? 0o666 : 0o600);
  const handle = await (creation === 0 ? attempt() : withParents(fs, path, attempt));
  try {
    if (old !== null) await takeRights(fs, path, old, handle);
    const [stats, key] = [await handle.stat({ bigint: true }), await keyOf(handle)];
    if (stats.isDirectory()) throw new CfsError("IS_DIRECTORY", "Is a directory");
    if ((creation & O_EXCL) !== 0) await channel.sendMore({ note: String(stats.ino) });
    // Programs compete for these names. After a kill, the loser's file would go to lost+found.
    if (/^[ax]/.test(flags) && stats.size === 0n) await handle.sync();
    else if (creation !== 0) await kept.after(handle, 0);
    channel.signal.throwIfAborted();
    return { size: Number(stats.size), file: { id: files.add(handle, owner), ino: String(stats.ino), key, flags } };
  } catch (reason) {
    // The caller gets no file that it could discard.
    if (replaces !== undefined) await Promise.allSettled([fs.unlink(path)]);
    await handle.close();
    throw reason;
  }
}

async function writeAll(handle: FileHandle, data: Buffer, start: number): Promise<void> {
  for (let at = 0; at < data.length;) at += (await handle.write(data.subarray(at), { position: start + at })).bytesWritten;
}

/** How often the payload is behind that size, up to 2. Others may have appended around it. */
async function appendedCount(name: FileName, sizeBefore: number, { fs, payload }: Call): Promise<number> {
  await using handle = await reopen(fs, name, "r");
  const buffer = Buffer.allocUnsafe(payloadBytesMax + payload.length);
  for (let position = sizeBefore, count = 0; ;) {
    const { bytesRead } = await handle.read(buffer, { position });
    const at = buffer.subarray(0, bytesRead).indexOf(payload);
    if (at === -1 ? bytesRead < buffer.length : ++count === 2) return count;
    position += at === -1 ? payloadBytesMax : at + payload.length;
  }
}

async function write(handle: FileHandle, request: Requests["write"], call: Call): Promise<WriteMark & { readonly isGuessed?: boolean }> {
  const [{ file, start, note }, { payload, channel }] = [request, call];
  if (!file.flags.includes("a")) {
    await writeAll(handle, payload, start);
    const tail = payload.subarray(-markBytesMax);
    return { end: start + payload.length, lengthBytes: tail.length, crc: crc32(tail) };
  }
  const sizeBefore = note ?? (await handle.stat()).size;
  const count = note === undefined ? 0 : await appendedCount(request, note, call);
  if (count > 1)
    throw new CfsError("IO", "cfs agent restarted during an append, and others append the same bytes; it may or may not be in the file");
  if (count === 0) {
    await channel.sendMore({ note: sizeBefore, isIntent: true });
    await writeAll(handle, payload, sizeBefore);
  }
  // After a kill it would conflict with the append of another, and no mark could tell them apart.
  await handle.sync();
  return { end: sizeBefore + payload.length, lengthBytes: 0, crc: 0, isGuessed: count > 0 };
}

export function fileCalls(files: OpenFiles, slabs: Slabs): Handlers<"open" | "read" | "write" | "size" | "truncate" | "sync" | "close"> {
  const kept = new KeptWrites();
  const sync = async (name: FileName, call: Call): Promise<void> => {
    // The changes of an earlier agent were durable before this one connected.
    if (name.unsynced !== undefined || files.has(name.file.id)) await (await files.handleOf(name, call)).sync();
  };
  return {
    open: (request, call) => open(files, kept, request, call),
    async read(request, call) {
      await using read = new LongRead(await files.handleOf(request, call), slabs, request.start, request.end);
      for (let position = request.start; ; position += payloadBytesMax) {
        const bytesRead = await read.next(call.channel.space);
        if (bytesRead < payloadBytesMax || position + bytesRead === request.end) return (call.replyBytes = bytesRead);
        await call.channel.sendMore({ part: bytesRead }, bytesRead);
      }
    },
    async write(request, call) {
      const handle = await files.handleOf(request, call);
      const mark = await write(handle, request, call);
      await kept.after(handle, call.payload.length);
      return mark;
    },
    size: async (request, call) => (await (await files.handleOf(request, call)).stat()).size,
    async truncate(request, call) {
      const handle = await files.handleOf(request, call);
      await handle.truncate(request.size);
      await handle.sync();
    },
    sync,
    async close(request, call) {
      try {
        if (request.syncs) await sync(request, call);
      } finally {
        await files.release(request.file.id, call.owner);
      }
    },
  };
}
