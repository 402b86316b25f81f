/** The calls on open files. */
import { constants } from "node:fs";
import { crc32 } from "node:zlib";
import { CfsError } from "@cfs/core";
import type { FileHandle, FileSystem, Stats } from "@cfs/library";
import { keyOf } from "@cfs/library/file-keys";
import { unlessCode } from "./call.ts";
import type { Call, Handlers } from "./call.ts";
import { payloadBytesMax } from "./frame-format.ts";
import { KeptWrites } from "./kept-writes.ts";
import { LongRead } from "./long-read.ts";
import { isAt, withParents } from "./name-calls.ts";
import { accessOf, reopen } from "./open-files.ts";
import type { OpenFiles } from "./open-files.ts";
import { markBytesMax } from "./requests.ts";
import type { FileName, Requests, WriteMark } from "./requests.ts";
import type { Slabs } from "./slabs.ts";

const { O_CREAT, O_EXCL, O_TRUNC } = constants;
const creations: Readonly<Record<string, number>> = { w: O_CREAT | O_TRUNC, a: O_CREAT, x: O_CREAT | O_EXCL };

/** A transaction fails where a plain write would, and does so before the work. */
async function replacedAt(fs: FileSystem, path: Buffer): Promise<Stats | null> {
  await using handle = await unlessCode(["ENOENT"], fs.open(path, constants.O_WRONLY));
  return handle && (await handle.stat());
}

/** Another group must not get the rights of the old one. */
async function takeRights(handle: FileHandle, { uid, gid, mode }: Stats): Promise<void> {
  const hasGroup = (await unlessCode(["EPERM"], handle.chown(-1, gid))) !== null;
  await handle.chmod(hasGroup ? mode & 0o777 : (mode & 0o707) | ((mode & 0o7) << 3));
  await unlessCode(["EPERM"], handle.chown(uid, -1));
}

async function open(
  files: OpenFiles,
  kept: KeptWrites,
  { path, flags, replaces, note }: Requests["open"],
  { fs, channel, owner }: Call,
): Promise<object> {
  files.mustHaveRoom();
  const creation = (await isAt(fs, path, note)) ? 0 : (creations[flags.charAt(0)] ?? 0);
  const old = replaces === undefined ? null : await replacedAt(fs, replaces);
  const attempt = (): Promise<FileHandle> => fs.open(path, accessOf(flags) | creation, old === null ? 0o666 : 0o600);
  const handle = await (creation === 0 ? attempt() : withParents(fs, path, attempt));
  try {
    if (old !== null) await takeRights(handle, old);
    const [stats, key] = [await handle.stat({ bigint: true }), await keyOf(handle)];
    if (stats.isDirectory()) throw new CfsError("IS_DIRECTORY", "Is a directory");
    if ((creation & O_EXCL) !== 0) await channel.sendMore({ note: String(stats.ino) });
    if (creation !== 0) await kept.after(handle, 0);
    channel.signal.throwIfAborted();
    return { size: Number(stats.size), file: { id: files.add(handle, owner), ino: String(stats.ino), key, flags } };
  } catch (reason) {
    await handle.close();
    throw reason;
  }
}

async function writeAll(handle: FileHandle, data: Buffer, start: number): Promise<void> {
  for (let at = 0; at < data.length;) at += (await handle.write(data.subarray(at), { position: start + at })).bytesWritten;
}

/** Others may have appended before and after it. */
async function wasAppended(name: FileName, sizeBefore: number, { fs, payload }: Call): Promise<boolean> {
  await using handle = await reopen(fs, name, "r");
  const buffer = Buffer.allocUnsafe(payloadBytesMax + payload.length);
  for (let position = sizeBefore; ; position += payloadBytesMax) {
    const { bytesRead } = await handle.read(buffer, { position });
    if (buffer.subarray(0, bytesRead).includes(payload)) return true;
    if (bytesRead < buffer.length) return false;
  }
}

async function write(handle: FileHandle, request: Requests["write"], call: Call): Promise<WriteMark> {
  const [{ file, start, note }, { payload, channel }] = [request, call];
  if (!file.flags.includes("a")) {
    await writeAll(handle, payload, start);
    const tail = payload.subarray(-markBytesMax);
    return { end: start + payload.length, lengthBytes: tail.length, crc: crc32(tail) };
  }
  const sizeBefore = note ?? (await handle.stat()).size;
  if (note === undefined || !(await wasAppended(request, note, call))) {
    await channel.sendMore({ note: sizeBefore });
    await writeAll(handle, payload, sizeBefore);
  }
  return { end: sizeBefore + payload.length, lengthBytes: 0, crc: 0 };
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
