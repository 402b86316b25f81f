/**
 * Import and export of images. qemu-img copies them over NBD, piece by piece, and skips zeros.
 *
 * Each piece is durable before the progress is noted, so the same command goes on after any
 * interruption. An import notes it in the volume, which nobody can use before it is complete. An
 * export reads a snapshot, writes FILE.partial, and notes it in FILE.partial.progress.
 */
import { hash, randomUUID } from "node:crypto";
import { existsSync, lstatSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { open } from "node:fs/promises";
import { hostname } from "node:os";
import { basename, dirname } from "node:path";
import { CfsError, syncPath } from "@cfs/core";
import type { CallVerb } from "../api/verbs.ts";
import { blockBytes } from "../backend.ts";
import { FlushClient } from "../nbd/flush-client.ts";
import { splitName } from "../volume-record.ts";
import type { VolumeInfo } from "../volumes.ts";
import { convert, fileImage, nbdAddress, nbdImage, qemuImg, rangeOf } from "./qemu-img.ts";
import type { ImageFacts, ImageFormat, QemuImage } from "./qemu-img.ts";

export interface TransferOptions {
  /** Absolute. */
  readonly path: string;
  /** Null: an import looks at the content, an export at the name of the file. */
  readonly format: ImageFormat | null;
  readonly signal: AbortSignal;
  /** Counts the bytes that hold data and that this run has to copy. */
  readonly onProgress: (doneBytes: number, totalBytes: number) => void;
  readonly onResume: (offsetBytes: number) => void;
}

interface Copy {
  readonly source: QemuImage;
  readonly target: QemuImage;
  readonly begin: number;
  readonly end: number;
  readonly note: (offsetBytes: number) => unknown;
  /** Makes the target durable, and reports each write that has failed. */
  readonly flush: () => Promise<void>;
}

const pieceDataBytes = 128 << 20;
const grainBytes = 1 << 20;

/** Cuts the range into pieces that have about the same amount of data. */
async function piecesOf({ source, begin, end }: Copy, signal: AbortSignal): Promise<{ end: number; dataBytes: number }[]> {
  const map = await qemuImg(["map", "--output=json", rangeOf(source, begin, end)], signal);
  let last = { end, dataBytes: 0 };
  const pieces = [last];
  for (const { start, length, zero } of JSON.parse(map) as { start: number; length: number; zero: boolean }[]) {
    for (let at = start; !zero && at < start + length; at += grainBytes) {
      if (last.dataBytes >= pieceDataBytes) {
        last.end = begin + at - (at % grainBytes);
        pieces.push((last = { end, dataBytes: 0 }));
      }
      last.dataBytes += Math.min(grainBytes, start + length - at);
    }
  }
  return pieces;
}

async function copyPieces(copy: Copy, { signal, onProgress, onResume }: TransferOptions): Promise<void> {
  let { begin } = copy;
  if (begin > 0) onResume(begin);
  if (begin >= copy.end) return;
  const pieces = await piecesOf(copy, signal);
  const totalBytes = pieces.reduce((sum, { dataBytes }) => sum + dataBytes, 0);
  let doneBytes = 0;
  onProgress(0, totalBytes);
  for (const { end, dataBytes } of pieces) {
    await convert(rangeOf(copy.source, begin, end), rangeOf(copy.target, begin, end), signal);
    await copy.flush();
    if (end < copy.end) await copy.note(end);
    begin = end;
    onProgress((doneBytes += dataBytes), totalBytes);
  }
}

/** A guest can write a qcow2 header into a raw disk, which names any file of this machine. */
async function inspect({ path, format, signal }: TransferOptions): Promise<ImageFacts> {
  const status = statSync(path);
  if (!status.isFile() && !status.isBlockDevice()) throw new CfsError("INVALID", `${path} is neither a file nor a block device`);
  const facts = JSON.parse(
    await qemuImg(["info", "--output=json", ...(format === null ? [] : ["-f", format]), path], signal),
  ) as ImageFacts;
  if (format !== null || facts.format === "raw") return facts;
  if (facts.format !== "qcow2") {
    throw new CfsError("NOT_SUPPORTED", `${path} has the format ${facts.format}`, {
      details: { next: "convert it with qemu-img convert -O qcow2, or import its bytes as they are with --format raw" },
    });
  }
  const other = facts["backing-filename"] ?? facts["format-specific"]?.data?.["data-file"];
  if (other === undefined) return facts;
  throw new CfsError("NOT_PERMITTED", `${path} takes data from ${other}`, { details: { next: "if you trust it, add --format qcow2" } });
}

/** The sectors that the kernel has written to a block device or discarded there. */
function changedSectorsOf(device: number): string {
  const [major, minor] = [(device >>> 8) & 0xfff, (device & 0xff) | ((device >>> 12) & 0xfff00)];
  const path = `/sys/dev/block/${major}:${minor}/stat`;
  const fields = existsSync(path) ? readFileSync(path, "latin1").trim().split(/\s+/) : [];
  return ` ${fields[6]} ${fields[13]}`;
}

export async function importVolume(call: CallVerb, name: string, options: TransferOptions): Promise<VolumeInfo> {
  const { path } = options;
  const { format, "virtual-size": end } = await inspect(options);
  // The counters of a block device begin anew at each boot, so no later run may go on with its
  // import.
  const run = statSync(path).isBlockDevice() ? randomUUID() : "";
  const identify = (): string => {
    const { ino, size, mtimeMs, rdev } = statSync(path);
    return `${basename(path)} (${format}, ${hash("sha256", `${hostname()} ${path} ${ino} ${size} ${mtimeMs} ${run && run + changedSectorsOf(rdev)}`).slice(0, 12)})`;
  };
  const source = identify();
  const sizeBytes = Math.ceil(end / blockBytes) * blockBytes;
  const { exportName, importedBytes: begin } = await call("begin-import", { name, sizeBytes, source });
  const note = (importedBytes: number): Promise<VolumeInfo> => {
    if (identify() === source) return call("advance-import", { name, exportName, importedBytes });
    throw new CfsError("BUSY", `${path} has changed during the import`, {
      details: { next: `stop its writer, then: cfs volume delete ${name}` },
    });
  };
  const { uri } = await call("locate", { exportName });
  using client = await FlushClient.open(nbdAddress(uri), exportName, options.signal);
  await copyPieces({ source: fileImage(path, format), target: nbdImage(uri), begin, end, note, flush: () => client.flush() }, options);
  // The last note detaches the volume, and the gateway warns of each client that it cuts off.
  await client.leave();
  return await note(sizeBytes);
}

/** 0 unless the note is about the same content. */
function notedBytes(partial: string, content: string): number {
  if (!existsSync(partial) || !existsSync(`${partial}.progress`)) return 0;
  const [, noted, offset] = /^(.*)\n(\d+)\n$/.exec(readFileSync(`${partial}.progress`, "utf8")) ?? [];
  return noted === content ? Number(offset) : 0;
}

function mustBeNew(path: string): void {
  if (lstatSync(path, { throwIfNoEntry: false }) === undefined) return;
  throw new CfsError("EXISTS", `${path} exists already`, { details: { next: "remove it, or name another file" } });
}

/** Only an earlier export may have left these files. It makes the note first. */
function checkLeftovers(partial: string): void {
  if (!existsSync(`${partial}.progress`)) mustBeNew(partial);
  for (const path of [partial, `${partial}.progress`]) {
    const status = lstatSync(path, { throwIfNoEntry: false });
    if (status?.isFile() !== true || status.nlink > 1) mustBeNew(path);
  }
}

/** `source` is VOLUME or VOLUME@SNAPSHOT. */
export async function exportVolume(
  call: CallVerb,
  source: string,
  options: TransferOptions,
): Promise<{ format: ImageFormat; sizeBytes: number; asOf: string }> {
  const { path, signal } = options;
  const format = options.format ?? (path.endsWith(".qcow2") ? "qcow2" : "raw");
  const partial = `${path}.partial`;
  mustBeNew(path);
  checkLeftovers(partial);
  const { name, snapshot: named } = splitName(source);
  const snapshot = named ?? `export-${hash("sha256", `${hostname()} ${path}`).slice(0, 12)}`;
  const exportName = `${name}@${snapshot}`;
  const find = ({ snapshots }: VolumeInfo): VolumeInfo["snapshots"][number] | undefined => snapshots.find((one) => one.name === snapshot);
  let content = find(await call("describe", { name }));
  if (named !== null && content === undefined)
    throw new CfsError("NOT_FOUND", `volume ${name} has no snapshot ${named}`, { details: { next: `see: cfs volume describe ${name}` } });
  const image = nbdImage((await call("locate", { exportName })).uri);
  const identity = (): string => `${format} ${content?.id}`;
  const note = (offsetBytes: number): void => writeFileSync(`${partial}.progress`, `${identity()}\n${offsetBytes}\n`, { flush: true });
  const begin = notedBytes(partial, identity());
  if (begin === 0) {
    await qemuImg(["--version"], signal);
    note(0);
    if (named === null && content !== undefined) await call("delete", { name: exportName });
    if (named === null) content = find(await call("snapshot", { name, snapshot }));
    writeFileSync(partial, "", { mode: 0o600, flag: "a" });
    await qemuImg(["create", "-f", format, partial, String(content?.sizeBytes)], signal);
  }
  const { sizeBytes, createdAt } = content as NonNullable<typeof content>;
  // Linux reports a failed write to each descriptor that was open before it.
  await using file = await open(partial);
  const flush = (): Promise<void> => file.sync();
  await copyPieces({ source: image, target: fileImage(partial, format), begin, end: sizeBytes, note, flush }, options);
  await file.sync();
  mustBeNew(path);
  renameSync(partial, path);
  rmSync(`${partial}.progress`);
  await syncPath(dirname(path));
  if (named === null) await call("delete", { name: exportName });
  return { format, sizeBytes, asOf: createdAt };
}
