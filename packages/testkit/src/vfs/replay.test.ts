/** The kept changes of a killed client meet real servers: their own, and those of others. */
import { randomBytes } from "node:crypto";
import { rootInode, silentLogger, systemClock, unless } from "@cfs/core";
import type { ClientId, Name } from "@cfs/core";
import { EngineBed } from "@cfs/engine/testing";
import { MemoryTransport } from "@cfs/rpc";
import { KeptChanges, keptMemoryBytes, readKept, replayKept, saveKept, SessionClient } from "@cfs/session/client";
import type { ReplayParts } from "@cfs/session/client";
import { CachedVfs } from "@cfs/vfs";
import type { Conflict } from "@cfs/vfs";
import { expect, test } from "vitest";
import { newFile, root } from "./fixture.ts";

const address = { host: "server", port: 1 };
const options = { server: "server:1", host: "host", mountpoint: "/mnt", retryMs: 10, isAlone: false };
const ownerLengthAt = 3836;

async function wayTo(bed: EngineBed): Promise<{ parts: ReplayParts; cut: () => void; conflicts: Conflict[] }> {
  const [transport, clock, conflicts] = [new MemoryTransport(), systemClock(), [] as Conflict[]];
  await transport.listen(address, (connection) => bed.engine.sessions.accept(connection));
  const parts: ReplayParts = {
    connect: (signal) => transport.connect(address, { timeoutMs: 1_000, signal }),
    clock,
    machineClock: clock,
    logger: silentLogger,
    give: () => undefined,
    newClientId: () => randomBytes(16).toString("hex") as ClientId,
    onConflict: (conflict) => conflicts.push(conflict),
  };
  return { parts, cut: () => transport.cut(address), conflicts };
}

/** It leaves the file "late". Up to 0.5.0, the memory named no owner. */
async function killedClient(bed: EngineBed, hasOwner: boolean) {
  const region = { memory: new ArrayBuffer(keptMemoryBytes), reserve: () => true, release: () => undefined };
  const { parts, cut } = await wayTo(bed);
  const remote = await SessionClient.open({ ...parts, kept: KeptChanges.over(region) }, options);
  const vfs = new CachedVfs({ ...parts, remote });
  const put = async (name: string): Promise<void> => {
    const { file } = await vfs.create(rootInode, name as Name, newFile, 2, root);
    await vfs.write(file.handle, 0, Buffer.alloc(9_000, 1), { killSetId: false, fromPageCache: false });
  };
  await put("early");
  await unless(["NOT_FOUND"], () => vfs.lookup(rootInode, "late" as Name, root));
  await vfs.syncAll();
  cut();
  await put("late");
  await remote.close();
  if (!hasOwner) new DataView(region.memory).setUint32(ownerLengthAt, 0);
  return { region, clientId: remote.clientId };
}

test.each([true, false])("only a client with their rights sends them (they have an owner: %s)", async (hasOwner) => {
  await using bed = await EngineBed.start({ driveCount: 1 });
  const [{ region }, { parts }] = [await killedClient(bed, hasOwner), await wayTo(bed)];
  const ids = { first: 1, last: 9_999 };
  for (const tenantId of ["", "team"]) expect(await replayKept("", region, parts, { ...options, rights: { tenantId, ids } })).toBe("waits");
  expect(await replayKept("", region, parts, { ...options, server: "alias:1" })).toBe("done");
  expect(await (await bed.connect()).fetchDirent(rootInode, "late" as Name, false)).toMatchObject({ inode: { sizeBytes: 9_000 } });
});

test.each([true, false])("after an eviction only their own file system saves them (they have an owner: %s)", async (hasOwner) => {
  await using bed = await EngineBed.start({ driveCount: 1 });
  await using otherBed = await EngineBed.start({ driveCount: 1 });
  const [{ region, clientId }, own, other] = [await killedClient(bed, hasOwner), await wayTo(bed), await wayTo(otherBed)];
  await bed.engine.sessions.evict(clientId, "the test ends it");
  const count = readKept(region.memory)?.changes.length;
  for (const { parts } of [other, own]) expect(await replayKept("", region, parts, options)).toBe("refused");
  // All beds have one cluster id, so only the evidence of the inodes tells them apart.
  if (hasOwner) expect(await replayKept("", region, { ...other.parts, clusterId: "another" }, options)).toBe("waits");
  else expect(await saveKept("", region.memory, other.parts, options)).toBe(false);
  expect(readKept(region.memory)?.changes).toHaveLength(count ?? -1);
  expect(await saveKept("", region.memory, own.parts, options)).toBe(true);
  expect(own.conflicts).toMatchObject([{ path: "/late", keptAt: expect.stringMatching(/^\/lost\+found\/.*-uid-0\/late$/) as string }]);
});

test("changes of a later release stay", async () => {
  await using bed = await EngineBed.start({ driveCount: 1 });
  const [{ region }, { parts }] = [await killedClient(bed, true), await wayTo(bed)];
  new DataView(region.memory).setUint32(4, 3, true);
  expect(await replayKept("", region, parts, options)).toBe("waits");
});
