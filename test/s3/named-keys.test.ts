/**
 * Needs root and FUSE. Encrypted objects on real servers, and wherever their files go: to a mount,
 * a snapshot, a copy, a gateway of 0.3.0, a second site, and a cluster that comes from the tier.
 */
import { randomBytes } from "node:crypto";
import { existsSync } from "node:fs";
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { freePort, whyNoMounts } from "@cfs/testkit";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { patiently } from "../nfs/site.ts";
import type { Service } from "../nfs/site.ts";
import { builtRelease } from "../releases/built-release.ts";
import { firstKey, get, HostedSite, put } from "./hosted-site.ts";
import { send } from "./site.ts";

const why = whyNoMounts();
if (why !== null) console.warn(`skipped: ${why}`);

const python = join(import.meta.dirname, "../../.toolchain/s3-clients/bin/python");
/** Release 0.3.0. */
const lastWithoutKeys = "83892ea5";
const headers = { "x-amz-server-side-encryption": "aws:kms", "x-amz-server-side-encryption-aws-kms-key-id": "photos" };
const text = "a secret text ".repeat(1000);

let site: HostedSite;
let server: Service;
let [box, keyFile] = ["", ""];

describe.skipIf(why !== null)("objects with a named key", () => {
  beforeAll(async () => {
    site = new HostedSite();
    server = await site.serve("init", "--shards", "2");
    ({ keyFile } = await site.admin<{ keyFile: string }>("kms create photos"));
    await put(server, "first", text, headers);
    await site.admin("kms rotate photos");
    box = join(await site.mount(), "buckets/box");
  });
  afterAll(() => site[Symbol.asyncDispose]());

  test("boto3 stores ciphertext, which cfs decrypt reads from a mount", async () => {
    const [source, own, target] = [join(site.base, "source"), join(site.base, "own.key"), join(site.base, "target")];
    await Promise.all([writeFile(source, randomBytes((10 << 20) + 99)), writeFile(own, "k".repeat(32))]);
    await site.must(python, join(import.meta.dirname, "encryption.py"), `http://127.0.0.1:${server.port}`, source);
    expect(await readFile(join(box, "first"), "latin1")).toMatch(/^cfs encrypted 1\n(?![^]*secret text)/);
    await expect(site.cfs("decrypt", join(box, "named"), target, "--key-file", own)).rejects.toThrow("of the key photos");
    expect(existsSync(target)).toBe(false);
    for (const [name, file] of [
      ["named", keyFile],
      ["customer", own],
    ] as const) {
      await site.cfs("decrypt", join(box, name), target + name, "--key-file", file);
      await site.must("cmp", source, target + name);
    }
  });

  test("they survive a snapshot, cfs sync, mv and touch", async () => {
    await put(server, "dir/a", text, headers);
    await site.admin("snapshot create /buckets/box/dir --name kept");
    await site.cfs("sync", join(box, "dir"), join(box, "synced"));
    await put(server, "dir/a", "later");
    await site.must("sh", "-ec", `cd ${box}; cp -a dir/.snapshots/kept/a b; mv b moved; touch moved; cp moved bare`);
    expect([await get(server, "synced/a"), await get(server, "moved")]).toEqual([text, text]);
    const bare = await send(server, firstKey, { path: "/box/bare" });
    expect([bare.text.slice(0, 13), bare.headers["x-amz-server-side-encryption"]]).toEqual(["cfs encrypted", undefined]);
  });

  test("a gateway of 0.3.0 neither sends ciphertext nor adds a plain part", async () => {
    const [key, port] = [await site.key("--user 0"), await freePort()];
    const old = await site.service(
      [await builtRelease(lastWithoutKeys), "gateway", "s3", "--server", site.address, "--listen", `${port}`],
      port,
    );
    await put(server, "plain", "plain");
    expect([await get(old, "plain", key), await get(old, "first", key)]).toEqual(["plain", "InternalError"]);
    const begun = await send(server, key, { method: "POST", path: "/box/parts", query: { uploads: "" }, headers });
    const query = { uploadId: /<UploadId>(\w+)/.exec(begun.text)?.[1] ?? "", partNumber: "1" };
    expect((await send(old, key, { method: "PUT", path: "/box/parts", query, body: "x" })).code).toBe("InternalError");
    await old.stop();
  });

  test("a tenant has keys of its own, and a removed key comes back from its file", async () => {
    await site.must("mkdir", join(box, "../../a"));
    await site.admin("tenant create a --path /a");
    const [key, exported] = [await site.key("--user 0 --tenant a"), join(site.base, "exported.key")];
    const store = () => send(server, key, { method: "PUT", path: "/box/a", body: "of a", headers });
    await send(server, key, { method: "PUT", path: "/box" });
    expect((await store()).code).toBe("KMS.NotFoundException");
    await site.admin("kms create photos --tenant a");
    expect((await store()).status).toBe(200);
    await site.admin(`kms export photos --tenant a --key-file ${exported}`);
    await site.admin("kms disable photos --tenant a");
    await expect.poll(() => get(server, "a", key), patiently).toBe("KMS.DisabledException");
    await site.admin("kms remove photos --tenant a --yes");
    await site.admin(`kms import photos --tenant a --key-file ${exported}`);
    expect([await get(server, "a", key), await get(server, "first")]).toEqual(["of a", text]);
    const secret = (await readFile(exported, "utf8")).trim().slice(-64);
    expect((await site.run("grep", "-rlF", secret, site.directory("drive"))).stdout).toBe("");
    expect(server.log).not.toContain(secret);
  });

  test("a second site reads them after an import", async () => {
    await using far = new HostedSite();
    const second = await far.serve("init", "--shards", "2");
    await put(server, "shared/a", text, headers);
    const { token } = await site.admin<{ token: string }>("site token /buckets/box/shared");
    await far.admin(`site add /buckets/box/shared --token ${token}`);
    await expect.poll(() => get(second, "shared/a"), patiently).toBe("KMS.NotFoundException");
    await far.admin(`kms import photos --key-file ${keyFile}`);
    expect(await get(second, "shared/a")).toBe(text);
  });

  test("the tier has the sealed key, and its file opens it in the restored cluster", async () => {
    await using lost = new HostedSite();
    await using restored = new HostedSite();
    const tier = ["s3://box/tier", "--s3-endpoint", `http://127.0.0.1:${server.port}`, "--key-file", join(site.base, "tier.key")];
    const before = await lost.serve("start", "--shards", "2", "--s3", ...tier);
    await lost.admin(`kms import photos --key-file ${keyFile}`);
    await put(before, "a", text, headers);
    await lost.admin("tier flush");
    await before.stop("SIGKILL");
    await restored.cfs("repair", "--from-s3", ...tier, "--data", restored.directory("drive"), "--copy");
    const after = await restored.serve("start");
    expect(await restored.admin("kms list")).toMatchObject({ keys: [{ name: "photos", state: "locked" }] });
    expect(await get(after, "a")).toBe("ServiceUnavailable");
    await restored.admin(`kms import photos --key-file ${keyFile}`);
    expect(await get(after, "a")).toBe(text);
  });

  test("a server that is not the coordinator seals and opens them too", async () => {
    const { token } = await site.admin<{ token: string }>("token create --node");
    const [key, port] = [await site.key("--user 0"), await freePort()];
    site.address = `127.0.0.1:${port}`;
    await site.start(
      ["server", "join", "--token", token, "--data", site.directory("second"), "--listen", site.address, "--no-index"],
      port,
    );
    await site.admin("kms rotate photos");
    const gateway = await site.s3();
    await send(gateway, key, { method: "PUT", path: "/box/newest", body: "x", headers });
    expect([await get(gateway, "first", key), await get(server, "newest")]).toEqual([text, "x"]);
  });

  test("a held upgrade stores none until it is finished", async () => {
    await using held = new HostedSite();
    held.address = `127.0.0.1:${await freePort()}`;
    const flags = ["--data", held.directory("drive"), "--listen", held.address, "--shards", "2", "--no-index", "--then-stop"];
    await held.must(await builtRelease(lastWithoutKeys), "server", "init", ...flags);
    const upgraded = await held.serve("start", "--hold-upgrade");
    await expect(held.admin("kms create photos")).rejects.toThrow("while the upgrade is held");
    expect(existsSync(join(held.base, ".cfs/kms-keys"))).toBe(false);
    expect([(await put(upgraded, "a", text)).status, (await put(upgraded, "a", text, headers)).status]).toEqual([200, 501]);
    await held.admin("upgrade finish");
    await held.admin("kms create photos");
    expect((await put(upgraded, "a", text, headers)).status).toBe(200);
  });
});
