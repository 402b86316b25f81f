/**
 * Needs root and FUSE. What readers of the bucket see of write-back, and who may read an origin.
 */
import { randomBytes } from "node:crypto";
import { appendFile, chmod, chown, mkdir, open, readdir, rename, rm, stat, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import { whyNoMounts } from "@cfs/testkit";
import { expect, test } from "vitest";
import { withOriginBed } from "./origin-bed.ts";
import type { OriginBed } from "./origin-bed.ts";

const why = whyNoMounts();
if (why !== null) console.warn(`skipped: ${why}`);
const slow = { timeout: 120_000, skip: why !== null };
const patient = { timeout: 60_000 };
const old = Buffer.from("old");

function keysOf({ bucket }: OriginBed): string[] {
  return Object.keys(bucket.objects).sort();
}

/**
 * Each string is one call: `+path` writes, `0path` makes an empty file, `-path` removes, `a>b`
 * renames.
 */
async function call(bed: OriginBed, ...calls: string[]): Promise<void> {
  for (const text of calls) {
    const [from, to] = text.split(">");
    if (to !== undefined) await rename(bed.at(from), bed.at(to));
    else if (text[0] === "-") await rm(bed.at(text.slice(1)), { recursive: true });
    else {
      await mkdir(join(bed.at(text.slice(1)), ".."), { recursive: true });
      await writeFile(bed.at(text.slice(1)), text[0] === "0" ? "" : text);
    }
  }
}

test("a file is sent after its last writer has closed it, and a flush empties no object", slow, () =>
  withOriginBed({}, async (bed) => {
    const { bucket } = bed;
    for (const key of ["job/report", "again/1"]) bucket.put(key, old);
    await bed.addWritable();
    const texts = () => Object.fromEntries(Object.entries(bucket.objects).map(([key, bytes]) => [key, bytes.toString()]));
    await call(bed, "+again/2", "-again/1");
    await using again = await open(bed.at("again/2"), "a");
    await using report = await open(bed.at("job/report"), "w");
    await using log = await open(bed.at("job/log"), "w");
    await using large = await open(bed.at("job/large"), "w");
    for (const [file, bytes] of [
      [log, "half"],
      [again, "half"],
      [large, randomBytes(5 << 20)],
    ] as const)
      await file.writeFile(bytes, { flush: true });
    await log.sync();
    await call(bed, "+job/read");
    await using _reader = await open(bed.at("job/read"));
    await call(bed, "0job/_SUCCESS");
    await expect.poll(() => keysOf(bed), patient).toContain("job/_SUCCESS");
    expect(texts()).toEqual({ "again/1": "old", "job/report": "old", "job/read": "+job/read", "job/_SUCCESS": "" });

    await bed.job("originFlush");
    expect(texts()).toMatchObject({ "again/2": "+again/2half", "job/report": "old", "job/log": "half" });
    await report.writeFile("new");
    await report.close();
    await expect.poll(() => texts()["job/report"], patient).toBe("new");
  }),
);

test("an edit and a rename keep what the object has beside its bytes", slow, () =>
  withOriginBed({}, async (bed) => {
    const { bucket } = bed;
    const kept = {
      "content-type": "text/x-own",
      "x-amz-meta-author": Buffer.from("Zoë").toString("latin1"),
      "x-amz-server-side-encryption": "aws:kms",
      "x-amz-server-side-encryption-aws-kms-key-id": "team",
      "x-amz-tagging": "class=secret&a%20b=c%2Bd",
      "x-amz-object-lock-mode": "GOVERNANCE",
      "x-amz-object-lock-retain-until-date": new Date(Date.now() + 86_400_000).toISOString().replace(/\.\d+/, ""),
      "x-amz-object-lock-legal-hold": "ON",
    };
    const all = { ...kept, "x-amz-acl": "public-read" };
    for (const key of ["edit", "parts", "move", "both", "saved", "anew", "d/below", "later"]) bucket.put(key, old, all);
    bucket.put("empty", Buffer.alloc(0), all);
    bucket.put("shared", old, { "x-amz-grant-read": 'id="friend"', "x-amz-meta-md5chksum": "of the old bytes" });
    for (const key of ["packed", "unpacked", "plain"]) bucket.put(key, gzipSync(old), { "content-encoding": "gzip" });
    await bed.addWritable();
    for (const key of ["edit", "both", "shared"]) await appendFile(bed.at(key), "more");
    await writeFile(bed.at("parts"), randomBytes(9 << 20));
    await writeFile(bed.at("packed"), gzipSync("new"));
    await call(bed, "move>moved", "both>both2", "empty>empty2", "d>e", "+tmp", "tmp>saved", "-anew", "+anew", "+unpacked", "+new.css");
    await bed.job("originFlush");
    const headersOf = (key: string) => ({ ...bucket.objectAt(key)?.headers, "x-amz-meta-cfs-upload": undefined });
    for (const key of ["edit", "parts"]) expect(headersOf(key), key).toEqual(all);
    for (const key of ["moved", "both2", "empty2", "e/below", "saved", "anew"]) expect(headersOf(key), key).toEqual(kept);
    const generic = { "content-type": "application/octet-stream" };
    expect(["shared", "packed", "unpacked", "new.css"].map(headersOf)).toEqual([
      { ...generic, "x-amz-grant-read": 'id="friend"', "x-amz-grant-full-control": 'id="owner"' },
      { ...generic, "content-encoding": "gzip" },
      generic,
      { "content-type": "text/css" },
    ]);

    bucket.defaultLockDays = 30;
    await call(bed, "+later");
    await bed.job("originFlush");
    expect(headersOf("later"), "the longer default of the bucket counts").not.toHaveProperty("x-amz-object-lock-mode");
    bucket.showsAttributes = false;
    await call(bed, "+plain", "unpacked>there");
    expect(await bed.flushed(), "plain objects need no further right").toMatchObject({ plain: "+plain", there: "+unpacked" });
  }),
);

test("an upload that arrives after the deletion of its file is deleted, and never shows", slow, () =>
  withOriginBed({}, async (bed) => {
    const { bucket } = bed;
    await bed.addWritable();
    const faults = ["mute" as const];
    bucket.faultOf = ({ kind }) => (kind === "other" ? (faults.pop() ?? null) : null);
    await call(bed, "+late");
    await bed.job("originFlush");
    const headers = bucket.objectAt("late")?.headers;
    await call(bed, "-late");
    expect(await bed.flushed()).toEqual({});
    bucket.put("late", Buffer.from("+late"), headers);
    await bed.job("originRefresh");
    expect(await readdir(bed.at())).toEqual([]);
    await expect.poll(() => keysOf(bed)).toEqual([]);
    bucket.put("late", Buffer.from("of another program"));
    await expect.poll(() => readdir(bed.at())).toEqual(["late"]);
  }),
);

test("the top of an origin is private, unless its directory had a mode that shuts others out", slow, () =>
  withOriginBed({}, async (bed) => {
    bed.bucket.put("secret", old);
    for (const [name, mode] of Object.entries({ open: 0o755, team: 0o2770 })) {
      await mkdir(join(bed.mnt, name));
      await chown(join(bed.mnt, name), 0, 50);
      await chmod(join(bed.mnt, name), mode);
    }
    await using root = await open(bed.mnt);
    await root.sync();
    const found = [];
    for (const name of ["new", "open", "team"]) {
      await bed.add({ path: `/${name}`, uid: 7 });
      const { mode, uid } = await stat(join(bed.mnt, name));
      found.push(`${(mode & 0o7777).toString(8)} ${uid}`);
    }
    expect(found).toEqual(["700 7", "700 7", "2770 0"]);
  }),
);
