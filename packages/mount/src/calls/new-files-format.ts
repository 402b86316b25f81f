/**
 * The body of the call `addFiles`: small files for one directory.
 *
 *   text directory | then, for each file: text name | varint mode, uid, gid | i64 mtime
 *   | varint nanoseconds | bytes content
 *
 * Texts are byte strings. They and the content have their length before them. Another format needs
 * another name for the call.
 */
import { ByteReader, ByteWriter, CfsError } from "@cfs/core";
import type { Name } from "@cfs/core";

export interface NewFile {
  readonly entry: Readonly<Record<"mode" | "uid" | "gid" | "mtimeSec" | "mtimeNsec", number>> & {
    readonly name: string;
  };
  readonly bytes: Uint8Array;
}

const filesMax = 256;
const isName = (name: string): name is Name => /^(?!\.\.?$)[^/\0]{1,255}$/.test(name);

export function encodeNewFiles(directory: string, files: readonly NewFile[]): Uint8Array {
  const writer = new ByteWriter(files.reduce((sum, { bytes }) => sum + bytes.length + 128, 512)).latin1(directory);
  for (const { entry, bytes } of files) {
    writer
      .latin1(entry.name)
      .varint(entry.mode & 0o7777)
      .varint(entry.uid)
      .varint(entry.gid);
    writer.i64(entry.mtimeSec).varint(entry.mtimeNsec).bytes(bytes);
  }
  return writer.lend();
}

/** It refuses what the kernel would never send. */
export function decodeNewFiles(body: Uint8Array): { readonly directory: Name[]; readonly files: NewFile[] } {
  const reader = new ByteReader(body, "the new files");
  const directory = reader
    .latin1()
    .split("/")
    .filter((name) => name !== "");
  if (!directory.every(isName)) throw new CfsError("INVALID", "the directory of the new files is no path");
  const files: NewFile[] = [];
  while (reader.remaining > 0) {
    const [name, mode, uid, gid] = [reader.latin1(), reader.varint(), reader.varint(), reader.varint()];
    const [mtimeSec, mtimeNsec] = [reader.i64(), reader.varint()];
    const hasNumbers = mode <= 0o7777 && Math.max(uid, gid) < 2 ** 32 - 1 && mtimeNsec < 1e9 && Math.abs(mtimeSec) < 2 ** 40;
    if (!hasNumbers || !isName(name)) throw new CfsError("INVALID", "a new file has a wrong name or attribute");
    if (files.length === filesMax) throw new CfsError("TOO_BIG", `one call makes at most ${filesMax} files`);
    files.push({ entry: { name, mode, uid, gid, mtimeSec, mtimeNsec }, bytes: reader.bytes() });
  }
  return { directory, files };
}
