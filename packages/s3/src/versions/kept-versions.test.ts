/** Long histories, also those that a gateway without summaries has written. */
import { hash } from "node:crypto";
import type { InodeNumber, Name } from "@cfs/core";
import { MemoryServer } from "@cfs/testkit";
import fc from "fast-check";
import { expect, test, vi } from "vitest";
import { ensureFile } from "../store/hidden.ts";
import { superuser } from "../store/walk.ts";
import { DirectGateway } from "../testing/direct-gateway.ts";
import { Bucket, FeatureBed } from "../testing/feature-bed.ts";
import { KeptVersions, stemOf } from "./kept-versions.ts";
import { numberForId } from "./version-ids.ts";

const oldId = (number: number): string => hash("md5", String(number));
const file = { kind: "file", mode: 0o600, umask: 0, rdev: 0, target: null } as const;

test("a lock file with 10,000 old versions is taken and released by reading a few names", { timeout: 120_000 }, async () => {
  await using bed = await FeatureBed.start("versions");
  const { s3, gateway } = bed;
  const Key = "lock";
  const run = async (): Promise<string[]> => [await bed.put(Key, "mine"), (await s3.deleteObject({ Bucket, Key })).VersionId!];
  await run();
  const [bucket, directory] = [await bed.bucket(), await bed.find(`.cfs-s3/versions/${hash("sha256", Key)}`)];
  for (let number = 3; number <= 10_010; number++) await ensureFile(bucket, directory!, `${stemOf(number, oldId(number))}.marker` as Name);
  const [early] = await run();
  for (let count = 0; count < 12; count++) await run();
  const [pages, listings] = [vi.spyOn(gateway.vfs.sorted, "page"), vi.spyOn(gateway.vfs, "openDirectory")];
  const [version, marker] = await run();
  expect([await bed.get(Key), await bed.get(Key, early)]).toEqual(["NoSuchKey", "mine"]);
  const { Versions, DeleteMarkers } = await s3.listObjectVersions({ Bucket, MaxKeys: 2 });
  expect([DeleteMarkers?.[0]?.VersionId, Versions?.[0]?.VersionId]).toEqual([marker, version]);
  await s3.deleteObject({ Bucket, Key, VersionId: marker });
  expect(await bed.get(Key)).toBe("mine");
  const given = pages.mock.settledResults.flatMap((result) => (result.type === "fulfilled" ? result.value.entries : []));
  expect(given.length).toBeLessThan(200);
  expect(listings.mock.calls.filter(([ino]) => ino === directory)).toEqual([]);
  expect(await bed.get(Key, oldId(5000))).toBe("MethodNotAllowed");
});

const step = fc.record({
  isOldGateway: fc.boolean(),
  action: fc.constantFrom("add", "add null", "drop", "drop newest"),
  count: fc.oneof(fc.integer({ min: 1, max: 3 }), fc.integer({ min: 20, max: 80 })),
  place: fc.nat(),
});

test("a history equals its list of names, whoever changes it", { timeout: 120_000 }, () => {
  const property = fc.asyncProperty(fc.array(step, { minLength: 6, maxLength: 12 }), async (steps) => {
    const gateway = new DirectGateway(new MemoryServer());
    const { vfs } = gateway;
    const directory: InodeNumber = await gateway.make("history", { kind: "directory" }, 0);
    const stems: string[] = [];
    let made = 0;
    for (const { isOldGateway, action, count, place } of steps) {
      const kept = await new KeptVersions(vfs, directory).load();
      for (let left = action === "add null" ? 1 : count; left > 0; left--) {
        const highest = Number(stems[0]?.slice(0, 12) ?? 0);
        const id = action === "add null" ? "null" : (highest + 1 + (place % 50)).toString(16).padStart(10, "0") + oldId(made++).slice(10);
        if (action.startsWith("add")) {
          const stem = stemOf(isOldGateway ? highest + 1 : numberForId(id, highest), id);
          const { ino } = (await vfs.makeNode(directory, `${stem}.file` as Name, file, superuser)).attributes;
          stems.unshift(stem);
          if (!isOldGateway) await kept.added({ stem, id, ino, isMarker: false, lockIno: null });
        } else
          for (const stem of stems.splice(action === "drop" ? place % stems.length : 0, 1)) {
            await vfs.unlink(directory, `${stem}.file` as Name, superuser);
            if (!isOldGateway) await kept.removed({ stem, id: stem.slice(13), ino: directory, isMarker: false, lockIno: null });
          }
      }
      for (const view of [await new KeptVersions(vfs, directory).load(), ...(isOldGateway ? [] : [kept])]) {
        const all = await Array.fromAsync(view.olderThan(null));
        expect([view.newest?.stem, all.map(({ stem }) => stem)]).toEqual([stems[0], stems]);
        expect((await view.nulls()).map(({ stem }) => stem)).toEqual(stems.filter((stem) => stem.endsWith("null")));
        const at = place % all.length;
        const one = all[at];
        if (one === undefined || one.id === "null") continue;
        expect([await view.find(one.id), await view.nextOlder(one)]).toEqual([one, all[at + 1] ?? null]);
      }
    }
  });
  return fc.assert(property, { numRuns: 25 });
});
