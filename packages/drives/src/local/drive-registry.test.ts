import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { silentLogger } from "@cfs/core";
import { expect, onTestFinished, test } from "vitest";
import { registryName, parseRegistry, readRegistry, writeRegistry } from "./drive-registry.ts";

function folder(): string {
  const path = mkdtempSync(join(tmpdir(), "cfs-registry-"));
  onTestFinished(() => rmSync(path, { recursive: true }));
  writeFileSync(join(path, "identity.json"), "{}");
  return path;
}

const registry = {
  sequence: 3,
  nodeId: "n1",
  drives: [
    { driveId: "a", path: "/a", state: "member" as const },
    { driveId: "b", path: "/b", state: "removed" as const },
  ],
};

test("what is written is read, the highest sequence wins, other nodes and damage do not count", async () => {
  const [one, two, three] = [folder(), folder(), folder()] as const;
  await writeRegistry([one, two], registry, silentLogger);
  await writeRegistry([two], { ...registry, sequence: 4, drives: [] }, silentLogger);
  expect(await readRegistry([one], "n1")).toEqual(registry);
  expect(await readRegistry([one, two], "n1")).toMatchObject({ sequence: 4, drives: [] });
  expect(await readRegistry([one, two], "n2")).toBeNull();
  writeFileSync(join(three, registryName), '{"format": 1, "sequence"');
  expect(await readRegistry([three, one, join(three, "none")], "n1")).toEqual(registry);
  expect(readdirSync(one)).toEqual([registryName, "identity.json"]);
});

test("the mount point of a drive that has gone stays empty", async () => {
  const path = folder();
  rmSync(join(path, "identity.json"));
  expect([await writeRegistry([path], registry, silentLogger), readdirSync(path)]).toEqual([false, []]);
});

test.each(["", "null", "[]", '{"format":2,"sequence":1,"nodeId":"n","drives":[]}', '{"format":1,"sequence":"1","nodeId":"n","drives":[]}'])(
  "%j is no registry",
  (text) => {
    expect(parseRegistry(text)).toBeNull();
  },
);

test("entries that mean nothing are left out", () => {
  expect(
    parseRegistry('{"format":1,"sequence":1,"nodeId":"n","drives":[{"driveId":"a","path":"/a","state":"member"},{"driveId":1},null]}')
      ?.drives,
  ).toHaveLength(1);
});

test("a drive that cannot take it does not stop the others", async () => {
  const one = folder();
  await writeRegistry([join(one, "none"), one], registry, silentLogger);
  expect(await readRegistry([one], "n1")).toEqual(registry);
});

test("no flipped bit changes what a registry says", async () => {
  const path = folder();
  await writeRegistry([path], registry, silentLogger);
  const bytes = readFileSync(join(path, registryName));
  for (let bit = 0; bit < 8 * bytes.length; bit++)
    expect(parseRegistry(Buffer.from(bytes.with(bit >> 3, bytes[bit >> 3] ^ (1 << (bit & 7)))).toString()) ?? registry).toEqual(registry);
});
