/** What is left of a marker or a manifest when a machine dies before its data is durable. */
import { CfsError } from "@cfs/core";
import { shardOf } from "@cfs/namespace";
import { Shard } from "@cfs/replication";
import { expect, test, vi } from "vitest";
import { PathShell } from "../mount/path-shell.ts";
import { WaitBed } from "./wait-bed.ts";

vi.setConfig({ testTimeout: 300_000 });

const shardCount = 12;
const plain = { killSetId: false, fromPageCache: false, appends: false };

type Publish = (shell: PathShell) => Promise<unknown>;

async function open() {
  const bed = await WaitBed.open({ mountCount: 2, shardCount });
  const [shell, reader] = [new PathShell(bed.kernel(0).mounted.vfs), new PathShell(bed.kernel(1).mounted.vfs)];
  const { sim, servers } = bed.cluster;
  const shardAt = async (path: string): Promise<number> => shardOf((await shell.stat(path)).ino, shardCount);
  const serverAt = async (path: string): Promise<number> => servers.engine!.shards.team.ownerOf(await shardAt(path));
  /** The log of the file takes no more commands of mounts, and the machine dies after the work. */
  const dieAfter = async (path: string, work: () => Promise<unknown>): Promise<void> => {
    const shard = await bed.run(() =>
      bed
        .kernel(0)
        .syncAll()
        .then(() => shardAt(path)),
    );
    const held = Promise.withResolvers<never>();
    let heldCount = 0;
    const spy = vi.spyOn(Shard.prototype, "propose").mockImplementation(function (this: Shard, proposal) {
      if (this.id !== shard + 1 || proposal.clientId === null) return this.proposeAhead(proposal);
      heldCount++;
      return held.promise;
    });
    await bed.run(work);
    await sim.run(sim.nowUs + 500_000);
    bed.kernel(0).mounted.node.crash();
    spy.mockRestore();
    expect(heldCount).toBeGreaterThan(0);
    held.reject(new CfsError("AGAIN", "the entry is lost"));
  };
  const exists = (path: string): Promise<boolean> => bed.run(() => reader.stat(path).then(Boolean, () => false));
  return { bed, shell, reader, shardAt, serverAt, dieAfter, exists };
}

test.each<[string, "the same" | "another", Publish]>([
  ["a/b/tmp/DONE", "another", (shell) => shell.write("a/b/tmp/DONE", "")],
  ["a/b/tmp/SHARED", "another", (shell) => shell.write("a/b/tmp/SHARED", "")],
  ["a/b/whole", "the same", (shell) => shell.rename("a/b/tmp", "a/b/whole")],
])("%s does not outlast a spread file on %s server", async (marker, server, publish) => {
  const { bed, shell, reader, shardAt, serverAt, dieAfter, exists } = await open();
  const [part, created] = await bed.run(async (): Promise<[string, number]> => {
    for (const path of ["a", "a/b", "a/b/tmp"]) await shell.mkdir(path);
    // A mount that is alone spreads nothing.
    await reader.write("a/b/tmp/other", "");
    for (let at = 0; ; at++) {
      const path = `a/b/tmp/${at}`;
      const opened = await shell.open(path);
      const isSpread = (await shardAt(path)) !== (await shardAt("a/b"));
      if (isSpread && ((await serverAt(path)) === (await serverAt("a/b"))) === (server === "the same")) return [path, opened];
      if (at >= 255) await shell.change(path, { sizeBytes: 32 << 20 });
      await shell.vfs.release(opened);
    }
  });
  const sizeBytes = marker.endsWith("SHARED") ? 20_000 : 0;
  // The file is not empty at this open, and the mount then writes it under a range lease.
  const handle = await bed.run(async () => {
    if (sizeBytes === 0) return created;
    await shell.change(part, { sizeBytes });
    return shell.open(part);
  });
  await dieAfter(part, async () => {
    if (sizeBytes > 0) await reader.open(part).then(() => shell.write("a/b/tmp/other", ""));
    await shell.vfs.write(handle, 0, Buffer.alloc(9_000, 1), plain);
    await shell.vfs.flush(handle, "0".repeat(16));
    await publish(shell);
  });
  expect(await exists(marker)).toBe(false);
  expect((await bed.run(() => reader.stat(part))).sizeBytes).toBe(sizeBytes);
});

test.each<[string, "the same" | "another", Publish]>([
  ["a/b/tmp/_SUCCESS", "another", (shell) => shell.write("a/b/tmp/_SUCCESS", "")],
  ["a/b/tmp/RENAMED", "another", (shell) => shell.write("a/b/tmp/RENAMED", "")],
  ["a/b/done", "the same", (shell) => shell.mkdir("a/b/done")],
  ["a/b/job", "another", (shell) => shell.rename("a/b/tmp", "a/b/job")],
])("%s does not outlast a file far below it on %s server", async (marker, server, publish) => {
  const { bed, shell, shardAt, serverAt, dieAfter, exists } = await open();
  const folder = await bed.run(async () => {
    for (const path of ["a", "a/b", "a/b/tmp", "a/b/tmp/parts"]) await shell.mkdir(path);
    for (let at = 0; ; at++) {
      const path = `a/b/tmp/parts/${at}`;
      // Its first depth places it.
      await shell.mkdir(`a/${at}`);
      await shell.rename(`a/${at}`, path);
      const isSpread = (await shardAt(path)) !== (await shardAt("a/b"));
      if (isSpread && ((await serverAt(path)) === (await serverAt("a/b"))) === (server === "the same")) return path;
    }
  });
  await bed.run(() => shell.mkdir(`${folder}/deep`).then(() => shell.write(`${folder}/deep/draft`, "data")));
  await dieAfter(`${folder}/deep`, async () => {
    if (marker.endsWith("RENAMED")) await shell.rename(`${folder}/deep/draft`, `${folder}/deep/part`);
    else await shell.write(`${folder}/deep/part`, "data");
    await publish(shell);
  });
  expect([await exists(`${folder}/deep/part`), await exists(marker)]).toEqual([false, false]);
});

test("a manifest that is renamed across shards does not outlast data in a third one", async () => {
  const { bed, shell, serverAt, dieAfter, exists } = await open();
  const folders = new Map<number, string>();
  await bed.run(async () => {
    for (let at = 0; folders.size < 3; at++) await shell.mkdir(`${at}`).then(async () => folders.set(await serverAt(`${at}`), `${at}`));
    for (const folder of folders.values()) await shell.write(`${folder}/file`, "old");
  });
  const [data, drafts, target] = folders.values();
  await dieAfter(`${data}/file`, async () => {
    await shell.append(`${data}/file`, "new");
    await shell.rename(`${drafts}/file`, `${target}/manifest`);
  });
  expect([await exists(`${drafts}/file`), await exists(`${target}/manifest`)]).toEqual([true, false]);
});
