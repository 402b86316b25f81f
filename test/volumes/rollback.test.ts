/** `cfs volume rollback` against the quotas and the retention of a real server. */
import { expect, test } from "vitest";
import { MiB, Site } from "./site.ts";

test("a quota and a legal hold refuse a rollback, and leave the volume usable", async () => {
  await using site = await Site.open("cluster");
  const cfs = (...words: string[]): Promise<string> => site.must("cfs", ...words, ...site.store);
  const rollBack = (): Promise<unknown> => site.api("rollback", { name: "db", snapshot: "old" });
  await site.start();
  const { id } = await site.api("create", { name: "db", sizeBytes: 4 * MiB });
  await site.qemuIo("db", "write -P 1 0 4M");
  const { snapshots } = await site.api("snapshot", { name: "db", snapshot: "old" });
  await site.qemuIo("db", "write -P 2 0 4M");
  await site.api("snapshot", { name: "db", snapshot: "new" });
  await expect(site.volume("rollback", "db@old")).rejects.toThrow("add --yes");

  for (const image of [id, (snapshots as { id: string }[])[0]?.id]) {
    await cfs("admin", "retention", "hold", `/.volumes/${String(image)}`);
    await expect(rollBack()).rejects.toThrow("is locked by retention");
    await site.qemuIo("db/ro", "read -P 2 0 4M");
    await cfs("admin", "retention", "release", `/.volumes/${String(image)}`);
  }
  await cfs("policy", "set", "/.volumes", "quota.bytes=9M");
  await expect(site.volume("rollback", "db@old", "--yes")).rejects.toThrow("would exceed a quota");
  await site.qemuIo("db", "read -P 2 0 4M");

  // The old and the new image never count together.
  await cfs("policy", "set", "/.volumes", "quota.bytes=14M");
  expect(await site.volume("rollback", "db@old", "--yes")).toBe("rolled back volume db to old; it has 4.0 MiB");
  await site.qemuIo("db", "read -P 1 0 4M", "write -P 3 0 4k", "flush");
  await site.qemuIo("db@old", "read -P 1 0 4M");
  await site.qemuIo("db@new", "read -P 2 0 4M");
});
