/**
 * Needs root and FUSE. Real clients in their default settings on one gateway, whose server has
 * an encrypted drive. What each one stores is compared with the mount, and so is what it reads.
 */
import { hash, randomBytes } from "node:crypto";
import { createReadStream, existsSync } from "node:fs";
import { chown, mkdir, readFile, rm, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { GetObjectCommand, PutObjectCommand, S3 } from "@aws-sdk/client-s3";
import { getSignedUrl } from "@aws-sdk/s3-request-presigner";
import type { Credentials } from "@cfs/s3/testing";
import { freePort, whyNoMounts } from "@cfs/testkit";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { S3Site } from "./site.ts";

const why = whyNoMounts();
if (why !== null) console.warn(`skipped: ${why}`);

const python = join(import.meta.dirname, "../../.toolchain/s3-clients/bin/python");
const oddNames = ["a b/c d.txt", "a b/ü/日本語😀", "p+q", "100%", "%41", "q?x=1&y#z", "it's (1)*~!"];

let site: S3Site;
let credentials: Credentials;
let [host, source, buckets] = ["", "", ""];

async function setUp(): Promise<void> {
  site = new S3Site();
  const driveKey = join(site.base, "drive.key");
  await writeFile(driveKey, randomBytes(32).toString("hex"), { mode: 0o600 });
  await site.cluster(["--drive-key-file", driveKey]);
  const [key, gateway, mount] = await Promise.all([site.key("--user 1000"), site.s3(), site.mount()]);
  [credentials, host, source, buckets] = [key, `127.0.0.1:${gateway.port}`, site.directory("source"), join(mount, "buckets")];
  // No client may find another account, or another way out.
  for (const name of Object.keys(site.env))
    if (/^(AWS_|RCLONE_|REGISTRY_|RESTIC_|S3CMD_|XDG_C)|_proxy$/i.test(name)) site.env[name] = undefined;
  Object.assign(site.env, {
    AWS_ACCESS_KEY_ID: key.accessKeyId,
    AWS_SECRET_ACCESS_KEY: key.secretAccessKey,
    AWS_ENDPOINT_URL: `http://${host}`,
    AWS_EC2_METADATA_DISABLED: "true",
    LC_ALL: "C.UTF-8",
  });
  for (const name of oddNames) {
    await mkdir(dirname(join(source, name)), { recursive: true });
    await writeFile(join(source, name), name);
  }
  await writeFile(join(source, "empty"), "");
  // Above the size from which the AWS command line sends parts.
  await writeFile(join(source, "large"), randomBytes((8 << 20) + 1));
}

async function makeBucket(name: string): Promise<void> {
  await mkdir(join(buckets, name));
  await chown(join(buckets, name), 1000, 1000);
}

async function expectSame(one: string, other: string): Promise<void> {
  expect(await site.run("diff", "--recursive", "--exclude=.cfs-s3", one, other)).toMatchObject({ code: 0, stdout: "" });
}

/** The client has stored `source` in the bucket. `fetchInto` must also see a file of the mount. */
async function expectRoundTrip(bucket: string, fetchInto: (directory: string) => Promise<unknown>): Promise<void> {
  await expectSame(source, join(buckets, bucket));
  await writeFile(join(buckets, bucket, "from mount"), "text");
  await fetchInto(site.directory(bucket));
  await expectSame(site.directory(bucket), join(buckets, bucket));
}

describe.skipIf(why !== null)("a gateway serves", () => {
  beforeAll(setUp);
  afterAll(() => site[Symbol.asyncDispose]());

  test("the AWS command line", async () => {
    const aws = (...words: string[]): Promise<string> => site.must(python, "-m", "awscli", "s3", ...words);
    await aws("mb", "s3://aws");
    await aws("sync", source, "s3://aws");
    await expectRoundTrip("aws", (directory) => aws("sync", "s3://aws", directory));
    await makeBucket("copy");
    await writeFile(join(buckets, "copy/surplus"), "");
    await aws("sync", "--delete", "s3://aws", "s3://copy");
    await expectSame(join(buckets, "aws"), join(buckets, "copy"));
    await aws("rb", "--force", "s3://aws");
    expect(existsSync(join(buckets, "aws"))).toBe(false);
  });

  test.for(["boto3", "pyarrow"])("%s", async (client) => {
    expect(await site.run(python, join(import.meta.dirname, "clients.py"), client, buckets)).toMatchObject({ code: 0 });
  });

  test("the client of Mountpoint", async ({ skip }) => {
    skip((await site.run(python, "-c", "import s3torchconnectorclient")).code !== 0, "the set-up has not installed it for this Python");
    await makeBucket("mountpoint");
    expect(await site.run(python, join(import.meta.dirname, "clients.py"), "mountpoint", buckets)).toMatchObject({ code: 0 });
  });

  test("a container registry", async () => {
    await makeBucket("registry");
    const port = await freePort();
    const key = { accesskey: credentials.accessKeyId, secretkey: credentials.secretAccessKey };
    const s3 = { region: "us-east-1", regionendpoint: `http://${host}`, bucket: "registry", ...key };
    const config = join(site.base, "registry.yaml");
    await writeFile(config, JSON.stringify({ version: "0.1", storage: { s3 }, http: { addr: `127.0.0.1:${port}` } }));
    // A service counts as started at its first output.
    const registry = await site.service(["sh", "-c", 'exec docker-registry serve "$0" 2>&1', config], port);
    onTestFinished(async () => void (await registry.stop()));
    await expect.poll(() => registry.output).toContain("listening on");
    const blobs = `http://127.0.0.1:${port}/v2/image/blobs`;
    for (const body of [Buffer.alloc(0), randomBytes(11 << 20)]) {
      const digest = `sha256:${hash("sha256", body)}`;
      const begun = await fetch(`${blobs}/uploads/`, { method: "POST" });
      const sent = await fetch(begun.headers.get("location") ?? "", { method: "PATCH", body });
      const finished = await fetch(`${sent.headers.get("location") ?? ""}&digest=${digest}`, { method: "PUT" });
      expect([finished.status, await finished.text()]).toEqual([201, ""]);
      expect(body.equals(await (await fetch(`${blobs}/${digest}`)).bytes())).toBe(true);
    }
  });

  test("the JavaScript SDK and its presigner", async () => {
    const s3 = new S3({ endpoint: `http://${host}`, region: "eu-west-1", credentials });
    onTestFinished(() => s3.destroy());
    const object = { Bucket: "script", Key: "a b/ü+%" };
    const path = join(buckets, object.Bucket, object.Key);
    await s3.createBucket({ Bucket: object.Bucket });
    await s3.putObject({ ...object, Body: createReadStream(join(source, "large")) });
    await expectSame(join(source, "large"), path);
    const stored = await fetch(await getSignedUrl(s3, new PutObjectCommand(object)), { method: "PUT", body: "by URL" });
    expect([stored.status, await readFile(path, "utf8")]).toEqual([200, "by URL"]);
    await writeFile(path, "from mount");
    expect(await (await fetch(await getSignedUrl(s3, new GetObjectCommand(object)))).text()).toBe("from mount");
  });

  test("rclone", async () => {
    const flags = ["--s3-provider=Other", "--s3-env-auth", `--s3-endpoint=http://${host}`];
    const rclone = (...words: string[]): Promise<string> => site.must("rclone", ...flags, ...words);
    await rclone("sync", source, ":s3:rclone");
    await rclone("check", source, ":s3:rclone");
    // For version 2, rclone takes the key only from its own settings.
    const key = [`--s3-access-key-id=${credentials.accessKeyId}`, `--s3-secret-access-key=${credentials.secretAccessKey}`];
    await rclone("copy", "--ignore-times", "--s3-v2-auth", ...key, "--s3-server-side-encryption=AES256", source, ":s3:rclone");
    await expectRoundTrip("rclone", (directory) => rclone("sync", ":s3:rclone", directory));
    await rclone("purge", ":s3:rclone");
    expect(existsSync(join(buckets, "rclone"))).toBe(false);
  });

  test("s3cmd", async () => {
    const flags = ["--config=/dev/null", `--host=${host}`, `--host-bucket=${host}`, "--no-ssl"];
    const s3cmd = (...words: string[]): Promise<string> => site.must("s3cmd", ...flags, ...words);
    await s3cmd("mb", "s3://s3cmd");
    await s3cmd("sync", `${source}/`, "s3://s3cmd");
    await s3cmd("modify", "--acl-public", "--add-header=Cache-Control:no-cache", "s3://s3cmd/p+q");
    const answer = await fetch(`http://${host}/s3cmd/p%2Bq`);
    expect([answer.headers.get("cache-control"), await answer.text()]).toEqual(["no-cache", "p+q"]);
    const link = (await s3cmd("signurl", "s3://s3cmd/a b/c d.txt", "+60")).trim();
    expect(await (await fetch(link)).text()).toBe("a b/c d.txt");
    await s3cmd("--signature-v2", "put", join(source, "large"), "s3://s3cmd/large", "--multipart-chunk-size-mb=5");
    await expectRoundTrip("s3cmd", (directory) => s3cmd("sync", "s3://s3cmd", `${directory}/`));
  });

  test("restic", async () => {
    const restic = (repository: string, ...words: string[]): Promise<string> =>
      site.must("RESTIC_PASSWORD=secret", "restic", "--no-cache", "--repo", repository, ...words);
    const bucket = `s3:http://${host}/restic`;
    await restic(bucket, "init");
    await restic(bucket, "backup", source);
    await restic(bucket, "check", "--read-data");
    await restic(join(buckets, "restic"), "restore", "latest", "--no-lock", "--target", site.directory("restic"));
    await expectSame(source, join(site.directory("restic"), source));
  });

  test("the S3 tier of another cfs", async () => {
    await makeBucket("tier");
    const tier = ["s3://tier/cfs", "--s3-endpoint", `http://${host}`, "--key-file", join(site.base, "tier.key")];
    const serve = async (name: string, use: (mount: string, server: string) => Promise<unknown>, ...flags: string[]): Promise<void> => {
      const [port, mount] = [await freePort(), site.directory(`${name}-mount`)];
      const address = `127.0.0.1:${port}`;
      const server = await site.start(["server", "start", "--data", site.directory(name), "--listen", address, "--json", ...flags], port);
      await site.cfs("mount", "--server", address, mount);
      await use(mount, address);
      await site.cfs("umount", mount);
      await server.stop();
    };
    const write = async (mount: string, server: string): Promise<void> => {
      await site.must("cp", "--recursive", source, mount);
      await site.must("find", mount, "-exec", "sync", "{}", "+");
      await site.cfs("admin", "tier", "flush", "--server", server);
    };
    await serve("first", write, "--s3", ...tier);
    await rm(site.directory("first"), { recursive: true });
    await site.cfs("repair", "--from-s3", ...tier, "--data", site.directory("second"), "--copy");
    await serve("second", (mount) => expectSame(source, join(mount, "source")));
  });
});
