import { expect, test } from "vitest";
import { disksOf, mountOf } from "./sysfs.ts";
import { FakeDisks } from "./testing/fake-disks.ts";

test("a loop device lies on the disk of its file, unless that file cannot be seen", async () => {
  using fake = new FakeDisks();
  fake.write("images/one", "");
  fake.add(`${fake.root}/images`, { serial: "BELOW" });
  const serialsUnder = async (name: string, file: string): Promise<string[]> => {
    fake.write(`sys/block/${name}/loop/backing_file`, `${fake.root}/images/${file}\n`);
    fake.mount(`/srv/${name}`, name);
    return (await disksOf(await mountOf(`/srv/${name}`, fake.root), fake.root)).map(({ disk }) => disk.serial);
  };
  expect([await serialsUnder("loop0", "one"), await serialsUnder("loop1", "elsewhere")]).toEqual([["BELOW"], []]);
});
