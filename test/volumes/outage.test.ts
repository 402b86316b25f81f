/** A gateway loses its network while commands and another gateway go on. */
import { Cable, Cluster } from "@cfs/testkit";
import { command, commandFlag, TestClient } from "@cfs/volumes/nbd/testing";
import { expect, test } from "vitest";
import { MiB, Site } from "./site.ts";

const block = (value: number): Buffer => Buffer.alloc(8192, value);

test("disks go on with the writes that were under way, and a detached one changes nothing", async () => {
  await using cable = await Cable.open();
  await using cluster = await Cluster.start({ drives: 1, serverFlags: ["--advertise", cable.address] });
  cable.serverPort = cluster.port;
  await using site = await Site.open("memory");
  await using other = await Site.open("memory");
  [site.store, other.store] = [
    ["--server", cable.address],
    ["--server", cluster.address],
  ];
  await site.start();
  await site.api("create", { name: "plain", sizeBytes: MiB });
  await using plain = await TestClient.open(site.port, "plain");
  await using copied = await TestClient.open(site.port, await site.attached("copied", MiB));
  await using taken = await TestClient.open(site.port, await site.attached("taken", MiB));
  const disks = [plain, copied, taken];
  for (const disk of disks) await disk.request(command.write, 0, Buffer.alloc(MiB, 1), commandFlag.fua);

  cable.cut();
  const writes = Promise.all(disks.map((disk) => disk.request(command.write, 0, block(2))));
  await cluster.kill9Server();
  await cluster.startServer();
  await other.start();
  expect(await other.api("describe", { name: "plain" })).toMatchObject({ isWriterConnected: false });
  await other.api("snapshot", { name: "copied", snapshot: "s" });
  await other.api("detach", { name: "taken", isForced: true });
  cable.repair();

  expect((await writes).map((errno) => errno === 0)).toEqual([true, true, false]);
  const firstByte = async (name: string): Promise<number | undefined> => {
    await using reader = await TestClient.open(other.port, name);
    return (await reader.read(0, 8192))[0];
  };
  expect(await Promise.all(["plain/ro", "copied/ro", "copied@s", "taken/ro"].map(firstByte))).toEqual([2, 2, 1, 1]);
  for (const disk of [plain, copied]) expect(await disk.request(command.write, 0, block(3), commandFlag.fua)).toBe(0);
  await expect.poll(() => other.api("describe", { name: "plain" })).toMatchObject({ isWriterConnected: true });
  // Only the write of the detached client is a conflict.
  expect(site.log.match(/the data of this mount is in \/lost\+found/g)).toHaveLength(1);
  expect(site.log).not.toContain("has taken a lock");
});
