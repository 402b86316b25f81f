/** The answer of `cfs info` for people: the verdict first, then the places that explain it. */
import type { FileInfoReply, Losses } from "@cfs/api";
import { counted, formatBytes, formatCount, mountName } from "@cfs/core";
import { right } from "../output/output.ts";
import type { Ui } from "../output/output.ts";
import { toMoveLines } from "./storage-tables.ts";

function lossesText({ drives, servers, domains }: Losses, domainLabel: string): string {
  const kinds = [[drives, "drive"], [servers, "server"], ...(domainLabel === "" ? [] : [[domains, domainLabel] as const])] as const;
  const may = kinds.filter(([count]) => count > 0).map(([count, word]) => `any ${counted(count, word)}`);
  const not = kinds.filter(([count]) => count <= 0).map(([, word]) => `a ${word}`);
  if (may.length === 0) return "no further loss";
  return `the loss of ${may.join(", or ")}${not.length === 0 ? "" : `; not that of ${not.join(" or ")}`}`;
}

function isWhole({ type, sizeBytes, examinedBeginBytes, examinedEndBytes }: FileInfoReply): boolean {
  return type !== "file" || examinedEndBytes - examinedBeginBytes === sizeBytes;
}

function verdictOf(info: FileInfoReply, { paint }: Ui): string {
  const { survives, bytes, domainLabel } = info;
  if (bytes.unreadableBytes > 0)
    return paint(
      "red",
      `${formatBytes(bytes.unreadableBytes)} cannot be read now; bring back the drives that are missing below, or see: cfs admin status`,
    );
  const needs = bytes.bucketOnlyBytes > 0 ? ", while the bucket answers" : "";
  return paint(survives.drives > 0 ? "green" : "yellow", `${isWhole(info) ? "" : "at least "}${lossesText(survives, domainLabel)}${needs}`);
}

function placeLines({ bytes, layouts, segmentCount, type }: FileInfoReply): string[] {
  if (type !== "file") return [`in the state of its shard${type === "directory" ? "; ask for each file in it by itself" : ""}`];
  const parts = [
    [bytes.inlineBytes, "inline, in the state of its shard"],
    [bytes.journalBytes, "in the journal of its shard, not packed yet"],
    [bytes.drivesBytes, `on the drives, as ${layouts.join(" and ")} in ${counted(segmentCount, "segment")}`],
    [bytes.degradedBytes, "of these lack a fragment"],
    [bytes.uploadedBytes, "of these are in the bucket too"],
    [bytes.bucketOnlyBytes, "in the bucket only"],
    [bytes.unreadableBytes, "with too few fragments"],
    [bytes.reservedBytes, "reserved, and not written"],
    [bytes.holeBytes, "in holes"],
  ] as const;
  const lines = parts.filter(([count]) => count > 0).map(([count, where]) => `${formatBytes(count)} ${where}`);
  return lines.length === 0 ? ["no data"] : lines;
}

function storageFacts({ storage, type, bytes }: FileInfoReply): (readonly [title: string, lines: readonly string[]])[] {
  if (storage === null || (type !== "directory" && storage.codes.length + bytes.journalBytes === 0)) return [];
  const named = (code: string, driveClass: string): string => (driveClass === "" ? code : `${code} on ${driveClass}`);
  const codes = storage.codes.map(
    ({ code, driveClass, storedBytes, rawBytes }) =>
      `${named(code, driveClass)}: ${formatBytes(storedBytes)} stored, ${formatBytes(rawBytes)} raw`,
  );
  return [
    ["codes", codes],
    ["at rest", [named(storage.restingCode, storage.restingClass)]],
    ["to move", toMoveLines(storage.toMove)],
  ];
}

function factsOf(info: FileInfoReply, ui: Ui): (readonly [title: string, lines: readonly string[]])[] {
  const { bytes, replicas } = info;
  const size = info.type === "directory" ? counted(info.entries, "name") : `${formatBytes(info.sizeBytes)}, ${counted(info.links, "link")}`;
  const range = `${formatBytes(info.examinedBeginBytes)} to ${formatBytes(info.examinedEndBytes)}`;
  const rest = info.examinedEndBytes < info.sizeBytes ? `; for more: --offset ${info.examinedEndBytes / 2 ** 20}M` : "";
  const stored = `${formatBytes(bytes.compressedBytes)} after compression, ${formatBytes(bytes.fragmentBytes)} on the drives with parity`;
  const shared = [
    ...(bytes.sharedBytes > 0 ? [`up to ${formatBytes(bytes.sharedBytes)} with other files, such as clones`] : []),
    ...(bytes.snapshotBytes > 0 ? [`${formatBytes(bytes.snapshotBytes)} with the snapshot ${info.snapshot}`] : []),
  ];
  const servers = replicas.map(({ node, domain, role, isUp, copies }) => {
    const state = isUp ? `${role}, on ${counted(copies, "drive")}` : "is down";
    return `server ${node}${domain === "" ? "" : ` (${domain})`} ${state}`;
  });
  return [
    [info.type, [`${size}, inode ${info.inode}`]],
    ["survives", [verdictOf(info, ui)]],
    ["examined", isWhole(info) ? [] : [`only ${range}${rest}`]],
    ["lies", placeLines(info)],
    ["stored", bytes.compressedBytes > 0 ? [stored] : []],
    ...storageFacts(info),
    ["shares", shared],
    [`shard ${info.shard}`, servers],
    ["unsent", info.unflushed.map((mount) => `the mount ${mountName(mount)} is silent, and may have changes`)],
  ];
}

export function printFileInfo(info: FileInfoReply, hasSegments: boolean, ui: Ui): void {
  ui.print(ui.paint("bold", info.path));
  const facts = factsOf(info, ui).flatMap(([title, lines]) => lines.map((line, at) => [at === 0 ? title : "", line]));
  ui.table(["", ""], facts);
  const shortId = (driveId: string): string => driveId.slice(0, 8) || "removed";
  if (info.drives.length > 0) {
    const hasDomains = info.domainLabel !== "";
    ui.print();
    ui.table(
      ["DRIVE", right("SERVER"), ...(hasDomains ? ["DOMAIN"] : []), "STATE", right("FRAGMENTS"), right("BYTES"), "PATH"],
      info.drives.map(({ driveId, node, domain, isReadable, fragments, bytes, path }) => {
        const state = isReadable ? "ok" : ui.paint("red", "missing");
        return [shortId(driveId), String(node), ...(hasDomains ? [domain] : []), state, formatCount(fragments), formatBytes(bytes), path];
      }),
    );
  }
  if (!hasSegments || info.segments.length === 0) return;
  ui.print();
  ui.table(
    [right("OFFSET"), right("BYTES"), "SEGMENT", "DATA FRAGMENTS | PARITY"],
    info.segments.map(({ id, offsetBytes, lengthBytes, dataFragments, drives, isInBucket }) => {
      const names = drives.map((at) => (at < 0 ? "none" : shortId(info.drives[at]?.driveId ?? "")));
      const places = [...(names.length === 0 ? [] : names.toSpliced(dataFragments, 0, "|")), ...(isInBucket ? ["(bucket)"] : [])];
      return [String(offsetBytes), formatBytes(lengthBytes), String(id), places.join(" ")];
    }),
  );
  if (info.segmentCount > info.segments.length) ui.print(`and ${formatCount(info.segmentCount - info.segments.length)} more; see --offset`);
}
