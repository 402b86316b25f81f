/** A mount before 0.5.0 believes that a name is free unless this answer has its cookie. */
import { rootInode } from "@cfs/core";
import type { Name } from "@cfs/core";
import { EngineBed } from "@cfs/engine/testing";
import { nameCookie } from "@cfs/namespace";
import { SuiteMount } from "@cfs/session/testing";
import { expect, test } from "vitest";

const cookies = (...names: string[]) => names.map((name) => nameCookie(name as Name));

test("the server knows the names that came after a mark, and all of them without one", async () => {
  await using bed = await EngineBed.start({ driveCount: 1 });
  const asker = await bed.connect();
  const [one, other] = [new SuiteMount(asker), new SuiteMount(await bed.connect())];
  await one.make("first");
  await one.durable();
  const all = await asker.fetchNewNames(rootInode, { watch: 0, position: 0 });
  expect(all).toMatchObject({ isWhole: true, cookies: cookies("first") });
  for (const name of ["second", "third"]) await other.make(name);
  await other.durable();
  const news = await asker.fetchNewNames(rootInode, all.mark);
  expect(news).toMatchObject({ isWhole: false, cookies: cookies("second", "third") });
  expect(await asker.fetchNewNames(rootInode, news.mark)).toMatchObject({ isWhole: false, cookies: [] });
  expect(await asker.fetchNewNames(rootInode, { watch: news.mark.watch + 1, position: 1 })).toMatchObject({ isWhole: true });
});
