/**
 * A page of an S3 listing in a large directory against one of 1,000 names, and the completion of an
 * upload of 10 GiB, on a new server: `node --conditions=cfs-source s3-lists.ts [NAMES]`.
 */
import { createHash, randomBytes } from "node:crypto";
import { loadavg } from "node:os";
import { connectGateway } from "@cfs/client";
import { inParallel, parseServers, silentLogger } from "@cfs/core";
import type { Name } from "@cfs/core";
import { freePort } from "@cfs/testkit";
import { clientOf, completionOf, movedBytes, textsOf } from "../../s3/plain-client.ts";
import type { Ask } from "../../s3/plain-client.ts";
import { S3Site } from "../../s3/site.ts";

const pageCount = 1000;
const rounds = 21;
const superuser = { uid: 0, gid: 0, pid: 0, groups: null };

const say = (line: string): void => void process.stdout.write(`${line}\n`);
/** The order of the names has nothing to do with that of their inodes, which is the hard case. */
const nameOf = (index: number): string => createHash("md5").update(`${index}`).digest("hex").slice(0, 20);

/** Makes the files of a PUT through a vfs, which is ten times as fast. */
async function fill(site: S3Site, counts: Readonly<Record<string, number>>): Promise<void> {
  const connected = await connectGateway(silentLogger, {
    server: parseServers(site.address),
    home: site.base,
    name: "fill",
    isRepeatable: true,
  });
  const { vfs } = connected;
  const node = { mode: 0o777, umask: 0, rdev: 0, target: null };
  let bucket = vfs.root;
  for (const name of ["buckets", "bucket"]) bucket = (await vfs.lookup(bucket, name as Name, superuser)).attributes.ino;
  for (const [directory, count] of Object.entries(counts)) {
    const parent = (await vfs.makeNode(bucket, directory as Name, { ...node, kind: "directory" }, superuser)).attributes.ino;
    for (let index = 0; index < count; index++) {
      const { ino, mtime } = (await vfs.makeNode(parent, nameOf(index) as Name, { ...node, kind: "file" }, superuser)).attributes;
      const etag = nameOf(index).padEnd(32, "0");
      const record = { size: 0, mtime: [mtime.sec, mtime.nsec], etag, checksum: null, parts: 0, version: null, headers: [], metadata: [] };
      await vfs.setXattr(ino, "trusted.cfs.s3.object", Buffer.from(`\x01${JSON.stringify(record)}`), 0, false, superuser);
      vfs.forget(ino, 1);
      if (index % 2000 === 0) await vfs.whenDurable();
    }
  }
  await connected.close();
}

async function pageMs(ask: Ask, directory: string, after: string): Promise<number> {
  const beginMs = performance.now();
  const page = await ask({ path: "/bucket", query: { "list-type": "2", prefix: `${directory}/`, "start-after": `${directory}/${after}` } });
  const tookMs = performance.now() - beginMs;
  if (textsOf(page, "KeyCount")[0] !== `${pageCount}`) throw new Error(`a page of ${directory} is not full`);
  return tookMs;
}

/** The median and the longest time. Each page of the large directory begins at another place. */
async function pagesMs(ask: Ask, directory: string, writer: Ask | null): Promise<readonly [number, number]> {
  const state = { isOver: false };
  const add = async (): Promise<void> => {
    while (writer !== null && !state.isOver)
      await writer({ method: "PUT", path: `/bucket/${directory}/${randomBytes(10).toString("hex")}`, body: "" });
  };
  const adding = add();
  const timesMs: number[] = [];
  for (let round = 0; round < rounds; round++)
    timesMs.push(await pageMs(ask, directory, directory === "small" ? "" : `${round % 9}${randomBytes(2).toString("hex")}`));
  state.isOver = true;
  await adding;
  return [timesMs.toSorted((a, b) => a - b)[rounds >> 1] ?? NaN, Math.max(...timesMs)];
}

/** The parts are copies of one object, so the drive needs no room for them. */
async function complete(ask: Ask, http: string): Promise<void> {
  const [path, body] = ["/bucket/whole", randomBytes((8 << 20) + 1)];
  const { etag = "" } = (await ask({ method: "PUT", path: "/bucket/source", body })).headers;
  const [uploadId = ""] = textsOf(await ask({ method: "POST", path, query: { uploads: "" } }), "UploadId");
  const etags = Array.from({ length: 1280 }, () => etag);
  const headers = { "x-amz-copy-source": "bucket/source" };
  await inParallel(etags.keys(), 16, (at) => ask({ method: "PUT", path, query: { uploadId, partNumber: `${at + 1}` }, headers }));
  const [before, beginMs] = [await movedBytes(http), performance.now()];
  await ask({ method: "POST", path, query: { uploadId }, body: completionOf(etags) });
  const [tookMs, after] = [performance.now() - beginMs, await movedBytes(http)];
  say(`completing 10 GiB: ${tookMs.toFixed(0)} ms, ${after.read - before.read} bytes read, ${after.written - before.written} written`);
}

async function compare(nameCount: number): Promise<void> {
  await using site = new S3Site();
  const http = `127.0.0.1:${await freePort()}`;
  await site.cluster(["--http", http]);
  const key = await site.key("--user 1000");
  const [ask, other] = [clientOf(await site.s3(), key), clientOf(await site.s3(), key)];
  await ask({ method: "PUT", path: "/bucket" });
  await fill(site, { small: pageCount, large: nameCount });
  say(`${nameCount} names are there`);
  await pagesMs(ask, "small", null);
  say(`first page: ${(await pageMs(ask, "large", "")).toFixed(0)} ms`);
  for (const [title, writer] of [
    ["at rest", null],
    ["the same gateway adds names", ask],
    ["another gateway adds names", other],
  ] as const) {
    const [smallMs, smallLongestMs] = await pagesMs(ask, "small", writer);
    const [largeMs, largeLongestMs] = await pagesMs(ask, "large", writer);
    say(
      `${title}: ${largeMs.toFixed(1)} ms against ${smallMs.toFixed(1)} ms, ${(largeMs / smallMs).toFixed(2)} times, ` +
        `longest calls ${largeLongestMs.toFixed(1)} and ${smallLongestMs.toFixed(1)} ms, load ${loadavg()[0]}`,
    );
  }
  await complete(ask, http);
}

await compare(Number(process.argv[2] ?? 1_000_000));
