/** The import of a volume on a real server, and its delete under a legal hold. */
import { writeFile } from "node:fs/promises";
import { expect, test } from "vitest";
import { MiB, Site } from "./site.ts";

test("an import reports no error, and a legal hold refuses a delete before anything is gone", async () => {
  await using site = await Site.open("cluster");
  await writeFile(site.path("image"), Buffer.alloc(MiB, 1));
  expect
    .soft(await site.run("cfs", "volume", "import", "image", "db", ...site.store))
    .toMatchObject({ code: 0, stderr: expect.not.stringContaining("STALE") as string });
  await site.start();
  const { id, snapshots } = await site.api("snapshot", { name: "db", snapshot: "old" });
  await site.qemuIo("db", "write -P 2 0 1M");
  const remove = (): Promise<unknown> => site.api("delete", { name: "db", withSnapshots: true });
  for (const image of [id, (snapshots as { id: string }[])[0]?.id]) {
    const retention = (verb: string): Promise<string> =>
      site.must("cfs", "admin", "retention", verb, `/.volumes/${String(image)}`, ...site.store);
    await retention("hold");
    await expect(remove()).rejects.toThrow("is locked by retention");
    await site.qemuIo("db/ro", "read -P 2 0 1M");
    await site.qemuIo("db@old", "read -P 1 0 1M");
    await retention("release");
  }
  await remove();
});
