/** What mounts before 0.5.0 ask ahead of a walk. */
import { rootInode } from "@cfs/core";
import { EngineBed } from "@cfs/engine/testing";
import { SuiteMount } from "@cfs/session/testing";
import { expect, test } from "vitest";

test("the server lists a directory whose lease the mount has", async () => {
  await using bed = await EngineBed.start({ driveCount: 1 });
  const asker = await bed.connect();
  const mount = new SuiteMount(asker);
  await mount.make("first");
  await mount.durable();
  await asker.fetchDirectory(rootInode, 0, 10, false);
  expect((await asker.fetchFirstPages([rootInode])).get(rootInode)).toMatchObject({ entries: [{ name: "first" }], isEnd: true });
});
