/**
 * The first part of the conversion of a plain drive, before it goes into service. All its files
 * move to `unconverted/`. All but the containers come back at once, encrypted.
 *
 *   1 make unconverted.new   2 identity.json gets the key   3 move the files   4 drop the ".new"
 *
 * Invariant: a file in `unconverted/` is the valid one, whatever lies in its usual place. It is
 * removed when its encrypted copy is durable. So a crash at any step repeats at most one file.
 */
import { createCipheriv } from "node:crypto";
import { createReadStream } from "node:fs";
import { lstat, mkdir, readdir, readFile, rm, writeFile } from "node:fs/promises";
import { dirname, join, relative } from "node:path";
import { CfsError, formatBytes } from "@cfs/core";
import type { Random } from "@cfs/core";

import type { Io } from "../device/io.ts";
import { containerName, nullIfMissing, sizesOf } from "../segment/container-files.ts";
import { listContainers } from "../segment/container-numbers.ts";
import type { DriveCipher } from "./drive-cipher.ts";

export const unconvertedName = "unconverted";
const draftName = `${unconvertedName}.new`;
const folders = ["journal", "segments", "state"];
/** The files that go through `sealText`. */
const textPattern = /^(?:audit\.log|history\.log|notices\.json|secrets\.json|stopped-[a-z-]+\.txt)$/;
const leftoverPattern = /^(?:drill|repair|before-repair|(?:audit\.log|history\.log|notices\.json|secrets\.json)\.tmp)$/;
/** Spare journal files, and what RocksDB writes past its Env. */
const needlessPattern = /^journal\/(?!\d+\.log$)|^state\/kv-standby\/|\/(?:LOCK|LOG[^/]*)$/;
const containerPattern = /^segments\/c\d{8,15}\.cfs$/;
const stateMagic = "CFSSTAT1";
/** A start measures so many plain containers. The others count with their average. */
const measuredMax = 1024;
const pieceBytes = 1 << 20;

interface Parts {
  readonly io: Io;
  readonly random: Random;
}

async function filesBelow(folder: string): Promise<string[]> {
  const entries = await readdir(folder, { recursive: true, withFileTypes: true });
  return entries.filter((entry) => entry.isFile()).map((entry) => join(entry.parentPath, entry.name));
}

/**
 * Step 1. It refuses what would stop the later steps, while the drive still opens without a key.
 */
export async function prepareConversion(io: Io, drive: string): Promise<void> {
  const { dev } = await lstat(drive + "/");
  let largestBytes = 0;
  for (const name of folders) {
    const folder = join(drive, name);
    const entries = await readdir(folder, { recursive: true, withFileTypes: true });
    const judged = entries.filter((entry) => name !== "segments" || !entry.isFile());
    for (const path of [folder, ...judged.map((entry) => join(entry.parentPath, entry.name))]) {
      const info = await lstat(path);
      if (info.isSymbolicLink() || (info.isDirectory() && info.dev !== dev))
        throw new CfsError("INVALID", `${path} is a link or a mount, so ${drive} cannot be encrypted; move its content onto the drive`);
      if (name !== "segments") largestBytes = Math.max(largestBytes, info.size);
    }
  }
  const neededBytes = largestBytes + 4 * pieceBytes;
  if ((await io.freeBytes(drive)) < neededBytes)
    throw new CfsError("NO_SPACE", `${drive} needs ${formatBytes(neededBytes)} free to be encrypted`);
  await io.makeDirectory(join(drive, draftName));
  await io.syncDirectory(drive);
}

async function moveAside(io: Io, drive: string): Promise<void> {
  const draft = join(drive, draftName);
  const moved = await io.list(draft);
  for (const name of await io.list(drive)) {
    if (leftoverPattern.test(name)) await rm(join(drive, name), { recursive: true });
    else if ((folders.includes(name) || textPattern.test(name)) && !moved.includes(name))
      await io.rename(join(drive, name), join(draft, name));
  }
  await io.rename(draft, join(drive, unconvertedName));
}

/** Does what is left from step 3 on. Returns the bytes of the plain containers, by number. */
export async function convertMetadata({ io, random }: Parts, drive: string, cipher: DriveCipher): Promise<Map<number, number>> {
  const containers = new Map<number, number>();
  const names = await io.list(drive);
  if (names.includes(draftName)) await moveAside(io, drive);
  else if (!names.includes(unconvertedName)) return containers;
  const aside = join(drive, unconvertedName);
  for (const name of folders) await io.makeDirectory(join(drive, name));
  await io.syncDirectory(drive);
  let measuredBytes = 0;
  // Through the Io, because they can lie on a raw device.
  for (const container of (await listContainers(io, `${aside}/segments`).catch(nullIfMissing)) ?? []) {
    const path = `${aside}/segments/${containerName(container)}`;
    const usedBytes = containers.size < measuredMax ? ((await sizesOf(io, path))?.allocatedBytes ?? 0) : null;
    measuredBytes += usedBytes ?? 0;
    containers.set(container, usedBytes ?? Math.ceil(measuredBytes / measuredMax));
  }
  for (const source of await filesBelow(aside)) {
    const name = relative(aside, source);
    if (containerPattern.test(name)) continue;
    if (!needlessPattern.test(name)) {
      const target = join(drive, name);
      await mkdir(dirname(target), { recursive: true, mode: 0o700 });
      await rm(target, { force: true });
      await writeFile(target, encrypted(random, cipher, source, name), { flag: "wx", mode: 0o600, flush: true });
      for (let folder = dirname(name); ; folder = dirname(folder)) {
        await io.syncDirectory(join(drive, folder));
        if (dirname(folder) === ".") break;
      }
    }
    await io.unlink(source);
  }
  // A plain file that came back after a power cut would replace a newer one.
  for (const entry of await readdir(aside, { recursive: true, withFileTypes: true }))
    if (entry.isDirectory()) await io.syncDirectory(join(entry.parentPath, entry.name));
  await io.syncDirectory(aside);
  if (containers.size === 0) await rm(aside, { recursive: true });
  return containers;
}

async function* encrypted(random: Random, cipher: DriveCipher, source: string, name: string): AsyncGenerator<Uint8Array | string> {
  if (textPattern.test(name)) {
    yield cipher.sealText(name, await readFile(source, "utf8"));
  } else if (name.startsWith("state/")) {
    // The format is that of native/crates/rocks/src/encrypted_env.cc.
    const counter = random.bytes(new Uint8Array(16));
    const stream = createCipheriv("aes-256-ctr", cipher.stateKey, counter);
    yield* [stateMagic, counter];
    for await (const piece of createReadStream(source, { highWaterMark: pieceBytes })) yield stream.update(piece as Buffer);
  } else if (name.startsWith("journal/")) {
    const bytes = await readFile(source);
    const sectors = bytes.subarray(0, bytes.length - (bytes.length % cipher.journal.sectorBytes));
    await cipher.journal.encrypt([sectors], sectors, 0, 0);
    yield sectors;
  } else {
    // segments/term has only numbers.
    yield await readFile(source);
  }
}
