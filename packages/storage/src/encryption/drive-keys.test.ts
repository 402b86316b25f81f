/** Rotations that lose their power, and conversions that stop, at each of their requests. */
import { cpSync, existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { systemClock } from "@cfs/core";
import type { ClusterId, NodeId } from "@cfs/core";
import { afterEach, beforeEach, expect, test } from "vitest";

import { Drive } from "../device/drive.ts";
import { FaultyIo } from "../device/faulty-io.ts";
import { parseIdentity, readIdentity } from "../device/identity.ts";
import { openDurable } from "../device/io.ts";
import type { Io, IoFile } from "../device/io.ts";
import { MemoryIo } from "../device/memory-io.ts";
import { RingIo } from "../device/ring-io.ts";
import { seededRandom } from "../device/seeded-random.ts";
import { encodeBatch, RocksEngine } from "../kv/rocks-engine.ts";
import { DriveKeys } from "./drive-keys.ts";

const owner = { clusterId: "c0".repeat(16) as ClusterId, nodeId: "0d".repeat(16) as NodeId };
const machine = { clock: systemClock(), random: seededRandom(1), lock: () => ({ release: () => undefined }) };
const [oldKey, newKey] = ["01".repeat(32), "02".repeat(32)];
const secret = "Quarterly-Salaries";
/** With a deleted fragment in its middle. */
const content = Buffer.alloc(16 * 4096, secret).fill(0, 4096, 12 * 4096);
const [container, journal] = ["segments/c00000001.cfs", "journal/0000000001.log"];
let base: string;
let ring: RingIo;

beforeEach(async () => {
  // Thousands of syncs.
  base = mkdtempSync("/dev/shm/drive-keys-");
  ring = await RingIo.open({ poolBytes: 4 << 20 });
});

afterEach(async () => {
  await ring.shutDown();
  rmSync(base, { recursive: true });
});

function keysOn(io: Io, text = oldKey): Promise<DriveKeys> {
  writeFileSync(join(base, "key"), text);
  return DriveKeys.open({ ...machine, io }, { file: join(base, "key") });
}

async function started(io: Io, paths: readonly string[], text = oldKey): Promise<DriveKeys> {
  const keys = await keysOn(io, text);
  for (const path of paths) await keys.admit(await Drive.open({ ...machine, io, keys }, path, owner));
  return keys;
}

const succeeds = (work: Promise<unknown>): Promise<boolean> =>
  work.then(
    () => true,
    () => false,
  );

test("after a power cut at each step of a rotation, one key opens all drives, and the rotation can be repeated", async () => {
  const [paths, outcomes] = [["/a", "/b"], new Set<string>()];
  for (let nth = 1, isDone = false; !isDone; nth++) {
    const io = new MemoryIo({ random: seededRandom(nth) }, { poolBytes: 4 << 20 });
    const keys = await keysOn(io);
    for (const path of paths)
      await io.makeDirectory(path).then(async () => keys.admit(await Drive.format({ ...machine, io, keys }, path, owner)));
    await io.syncDirectory("/");
    writeFileSync(join(base, "key"), newKey);
    isDone = await succeeds(keys.rotate(new FaultyIo({ io }, [{ on: "any", nth, fail: "IO" }]), paths));
    io.crash();
    outcomes.add(`old ${await succeeds(started(io, paths))}, new ${await succeeds(started(io, paths, newKey))}`);
    await (await started(io, paths, `${oldKey}\n${newKey}`)).rotate(io, paths);
    const after = await started(io, paths, newKey);
    for (const path of paths) {
      expect(after.stateKeyOf(path)).toEqual(keys.stateKeyOf(path));
      await expect(started(io, [path])).rejects.toThrow(`${path} needs the key with the id ${after.keyIdsOf(path).join()},`);
    }
  }
  expect([...outcomes]).toEqual(["old true, new false", "old true, new true", "old false, new true"]);
});

async function plainDrive(): Promise<string> {
  const path = join(base, "plain");
  mkdirSync(path);
  const { statePath } = await Drive.format({ ...machine, io: ring }, path, owner);
  for (const name of [container, journal, "journal/spare-00.log", "audit.log.tmp"]) writeFileSync(join(path, name), content);
  writeFileSync(join(path, "audit.log"), `${secret}\n`);
  // The first value ends up in a table, the second one in a value file, and the third in the log.
  for (const key of ["a", "b", "c"]) {
    const engine = await RocksEngine.open(statePath, {
      valueRuleOf: () => ({ keyOffset: 0, keyByte: "b".charCodeAt(0), valueBytesMin: 1 }),
    });
    await engine.write(encodeBatch([{ key, value: Buffer.from(secret) }]), { storeId: "s", batchNumber: 1, isComplete: true });
    await engine.close();
  }
  return path;
}

async function bytesOf(io: Io, file: IoFile): Promise<string> {
  const memory = io.pool.take(content.length);
  const text = Buffer.from(memory.subarray(0, await io.read(file, memory, 0))).toString();
  io.pool.give(memory);
  return text;
}

function leaks(path: string): string[] {
  const files = readdirSync(path, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
  return files.filter(({ parentPath, name }) => readFileSync(join(parentPath, name)).includes(secret)).map(({ name }) => name);
}

test("a conversion that stops at any step loses nothing, and the next one leaves nothing plain", async () => {
  const [plain, path] = [await plainDrive(), join(base, "drive")];
  expect(leaks(plain)).toHaveLength(8);
  for (let nth = 1, isDone = false; !isDone; nth++) {
    cpSync(plain, path, { recursive: true });
    const faulty = new FaultyIo({ io: ring }, [{ on: "any", nth, fail: "IO" }]);
    isDone = (await succeeds(started(faulty, [path]).then((keys) => keys.driveOf(path).convert(1)))) && faulty.faultCount === 0;
    const keys = await started(ring, [path]);
    expect(await keys.io.list(join(path, "segments"))).toEqual(["c00000001.cfs"]);
    for (const name of [container, journal, container]) {
      const file = await keys.io.open(join(path, name), openDurable);
      expect(await bytesOf(keys.io, file)).toBe(content.toString());
      await keys.io.close(file);
      await keys.driveOf(path).convert(1);
    }
    const engine = await RocksEngine.open(join(path, "state/kv"), { keyOf: (directory) => keys.stateKeyOf(directory) });
    expect((await engine.scan("a", "d", 9)).map(({ value }) => Buffer.from(value).toString())).toEqual([secret, secret, secret]);
    await engine.close();
    expect(keys.openText(join(path, "audit.log"), readFileSync(join(path, "audit.log"), "utf8"))).toBe(`${secret}\n`);
    expect([leaks(path), existsSync(join(path, "unconverted"))]).toEqual([[], false]);
    rmSync(path, { recursive: true });
  }
});

test("an open container is read and punched during its conversion, and keeps its holes", async () => {
  const path = await plainDrive();
  const keys = await started(ring, [path]);
  const file = await keys.io.open(join(path, container), openDurable);
  const converting = keys.driveOf(path).convert(1);
  let punching: Promise<void> | undefined;
  while (keys.driveOf(path).plainCount > 0) {
    expect((await bytesOf(keys.io, file)).slice(4096)).toBe(content.toString("utf8", 4096));
    punching ??= keys.io.punch(file, 0, 4096);
  }
  await Promise.all([converting, punching]);
  expect(await bytesOf(keys.io, file)).toBe(Buffer.from(content).fill(0, 0, 4096).toString());
  expect(statSync(file.path).blocks * 512).toBe(4 * 4096);
});

test("nothing falls back to plain text, or to a key that nobody has", async () => {
  const path = await plainDrive();
  const keys = await DriveKeys.open({ ...machine, io: ring }, { command: "head -c 32 /dev/urandom | base64" });
  await expect(keys.admit({ path, identity: await readIdentity(ring, path) })).rejects.toThrow("another key each time");
  await expect(keys.io.open(join(path, journal), openDurable)).rejects.toThrow("NO_KEY");
  expect(() => keys.sealText(join(path, "audit.log"), "x")).toThrow("NO_KEY");
  await started(ring, [path]);
  await expect(Drive.open({ ...machine, io: ring }, path, owner)).rejects.toThrow("is encrypted, and no key is given");
  const text = readFileSync(join(path, "identity.json"), "utf8");
  expect(() => parseIdentity(text.replace('"format": 3', '"format": 2'), path)).toThrow("CORRUPT");
  writeFileSync(join(path, "identity.json"), text.replace('"sealed": "', '"sealed": "AAAA'));
  await expect(started(ring, [path])).rejects.toThrow(/CORRUPT: the data key .* is damaged/);
});
