/**
 * The wheel of python/. It is a ZIP file of the sources and their metadata, so building it needs
 * neither Python nor a registry. The same sources give the same bytes.
 */
import { hash } from "node:crypto";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { crc32 } from "node:zlib";
import { put, root, textOf } from "./tools.ts";

const module = "cfs_fsspec";

function littleEndian(widthBytes: number, ...values: number[]): Buffer {
  const bytes = Buffer.alloc(widthBytes * values.length);
  for (const [index, value] of values.entries()) bytes.writeUIntLE(value, index * widthBytes, widthBytes);
  return bytes;
}

/** Without compression, and with the earliest date that the format has. */
function zip(files: ReadonlyMap<string, string>): Buffer {
  const [version, firstDay, madeOnUnix, mode] = [20, 0x21, 0x0314, 0o10_0644];
  let [entries, directory] = [Buffer.alloc(0), Buffer.alloc(0)];
  for (const [path, text] of files) {
    const [name, data] = [Buffer.from(path), Buffer.from(text)];
    const header = [littleEndian(2, version, 0, 0, 0, firstDay), littleEndian(4, crc32(data), data.length, data.length, name.length)];
    const place = [littleEndian(2, 0, 0, 0, 0, mode), littleEndian(4, entries.length)];
    directory = Buffer.concat([directory, littleEndian(4, 0x0201_4b50), littleEndian(2, madeOnUnix), ...header, ...place, name]);
    entries = Buffer.concat([entries, littleEndian(4, 0x0403_4b50), ...header, name, data]);
  }
  const end = [littleEndian(4, 0x0605_4b50, 0), littleEndian(2, files.size, files.size), littleEndian(4, directory.length, entries.length)];
  return Buffer.concat([entries, directory, ...end, littleEndian(2, 0)]);
}

/** Returns the name of the file in `work`. */
export function wheel(work: string, version: string): string {
  const info = `${module}-${version}.dist-info`;
  const sources = readdirSync(join(root, "python", module)).filter((name) => /\.(py|typed)$/.test(name));
  const files = new Map(sources.toSorted().map((name) => [`${module}/${name}`, textOf(`python/${module}/${name}`)]));
  const metadata = [
    "Metadata-Version: 2.1",
    "Name: cfs-fsspec",
    `Version: ${version}`,
    "Summary: The cfs file system for fsspec, without a mount",
    "License: MIT",
    "Classifier: Operating System :: POSIX :: Linux",
    "Classifier: Typing :: Typed",
    "Requires-Python: >=3.10",
    "Requires-Dist: fsspec>=2024.12.0",
  ];
  files.set(`${info}/METADATA`, `${metadata.join("\n")}\n`);
  files.set(`${info}/WHEEL`, "Wheel-Version: 1.0\nGenerator: cfs\nRoot-Is-Purelib: true\nTag: py3-none-any\n");
  files.set(`${info}/entry_points.txt`, `[fsspec.specs]\ncfs = ${module}:CfsFileSystem\n`);
  files.set(`${info}/LICENSE`, textOf("LICENSE"));
  const record = [...files].map(([path, text]) => `${path},sha256=${hash("sha256", text, "base64url")},${Buffer.byteLength(text)}\n`);
  files.set(`${info}/RECORD`, `${record.join("")}${info}/RECORD,,\n`);
  const name = `${module}-${version}-py3-none-any.whl`;
  put(join(work, name), zip(files));
  return name;
}
