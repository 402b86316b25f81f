/**
 * Needs root and FUSE. Volumes in the directories of tenants. The controller has only the grants
 * that the chart gives it, and a machine of the tenant has root.
 */
import { randomBytes } from "node:crypto";
import { chown, mkdir, readdir, readFile, rename, rm, stat, symlink, writeFile } from "node:fs/promises";
import { hostname } from "node:os";
import { join } from "node:path";
import { freePort, programArguments, whyNoMounts } from "@cfs/testkit";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { Site } from "../nfs/site.ts";
import { capability, fromSnapshot, fromVolume, sized, TestController } from "./src/controller-bed.ts";

const mib = 2 ** 20;
const block = { volumeCapabilities: [capability("block")] };
const [ofA, ofB] = [{ parameters: { tenant: "a" } }, { parameters: { tenant: "b" } }];
let site: Site;
let address: string;
let csi: TestController;

/** As a node sees it. */
const at = (id: string, ...names: string[]): string => join(site.base, "all", id.replace(/^block:/, ""), ...names);
/** As a machine of the tenant a sees it. */
const inTeam = (...names: string[]): string => join(site.base, "team", ...names);
const cfs = (...words: string[]): Promise<string> => site.cfs(...words, "--server", address);
const listed = async (): Promise<string[]> => (await csi.call("listVolumes", {})).entries.map(({ volume }) => volume?.volumeId ?? "");
const forge = (holder: string, text: string): Promise<string> =>
  site.must("python3", "-c", "import os, sys; os.setxattr(sys.argv[1], 'trusted.cfs.csi', sys.argv[2].encode())", holder, text);

async function mountAs(name: string, ...flags: string[]): Promise<void> {
  const { token } = JSON.parse(await cfs("admin", "token", "create", "--client", "--grant", "root", ...flags, "--json")) as {
    token: string;
  };
  const words = ["mount", "--server", address, "--token", token, site.directory(name)];
  await site.must(`HOME=${site.directory(`${name}-home`)}`, process.execPath, ...programArguments(words));
}

describe.skipIf(whyNoMounts() !== null)("the volumes of tenants", () => {
  beforeAll(async () => {
    site = new Site();
    const port = await freePort();
    address = `127.0.0.1:${port}`;
    const flags = ["--data", site.directory("drive"), "--listen", address, "--http", `127.0.0.1:${await freePort()}`];
    await site.start(["server", "init", ...flags, "--no-index", "--json", "--shards", "2"], port);
    await mountAs("all", "--grant", "manage:/k8s");
    for (const [name, path] of Object.entries({ a: "/k8s/tenants/a", b: "/k8s/tenants/b", far: "/far" })) {
      await mkdir(at(path), { recursive: true });
      await cfs("admin", "tenant", "create", name, "--path", path);
    }
    const environment = { ...site.env, HOME: join(site.base, "all-home") };
    csi = new TestController({ base: site.base, address, environment }, { hasSteps: true });
    await Promise.all([csi.start(), mountAs("team", "--tenant", "a")]);
  }, 180_000);
  afterAll(() => site[Symbol.asyncDispose]());

  test("no volume is made in a cache, where its files would expire", async () => {
    await mkdir(at("/k8s/tenants/cached"));
    await cfs("admin", "tenant", "create", "cached", "--path", "/k8s/tenants/cached");
    await cfs("policy", "set", "/k8s/tenants/cached", "cache.ttl=1d");
    await expect(csi.create("expires", { parameters: { tenant: "cached" } })).rejects.toThrow(/^INVALID_ARGUMENT.*in the cache/);
  });

  test("a directory that is not the tenant's is refused, with what the administrator must do", async () => {
    const create = (tenant: string): Promise<string> => csi.create("wrong", { parameters: { tenant } });
    await expect(create("c")).rejects.toThrow(
      /^INVALID_ARGUMENT.*mkdir -p MOUNT\/k8s\/tenants\/c && cfs admin tenant create c --path \/k8s\/tenants\/c$/,
    );
    await mkdir(at("/k8s/tenants/far"));
    await expect(create("far")).rejects.toThrow(/^INVALID_ARGUMENT.*no tenant far has the directory/);
    await rename(at("/k8s/tenants/b"), at("/k8s/tenants/moved"));
    await mkdir(at("/k8s/tenants/b"));
    await expect(create("b")).rejects.toThrow(/^INVALID_ARGUMENT.*is not the directory of the tenant b/);
    for (const path of ["/k8s/volumes", "/k8s/tenants/far", "/k8s/tenants/b"]) expect(await readdir(at(path))).toEqual([]);
    await rename(at("/k8s/tenants/moved"), at("/k8s/tenants/b"));
  });

  test("the tenant sees its volumes, its quota holds for their sum, and a deletion frees it", async () => {
    await cfs("policy", "set", "/k8s/tenants/a", "quota.bytes=6M");
    const files = await csi.create("files", { ...ofA, ...sized(4 * mib) });
    const disk = await csi.create("disk", { ...ofA, ...block, ...sized(4 * mib) });
    expect(await listed()).toEqual(["block:/k8s/tenants/a/volumes/disk/data/disk", "/k8s/tenants/a/volumes/files/data"]);
    for (const other of [{}, ofB]) await expect(csi.create("files", other)).rejects.toThrow(/^ALREADY_EXISTS.*parameters/);
    expect((await csi.call("getCapacity", ofA)).availableCapacity).toBeLessThanOrEqual(6 * mib);
    const data = randomBytes(4 * mib);
    await writeFile(at(disk), data, { flag: "r+", flush: true });
    expect((await readFile(inTeam("volumes/disk/data/disk"))).equals(data)).toBe(true);
    const write = (): Promise<void> => writeFile(at(files, "file"), data.subarray(mib), { flush: true });
    await expect(write()).rejects.toThrow(/-122|EDQUOT/);
    await writeFile(at(disk), randomBytes(4 * mib), { flag: "r+", flush: true });
    await expect(csi.create("more", { ...ofA, ...block, ...fromVolume(disk) })).rejects.toThrow(/^RESOURCE_EXHAUSTED/);

    csi.order = "kill TreeDiscard";
    await expect(csi.call("deleteVolume", { volumeId: disk })).rejects.toThrow(/^UNAVAILABLE/);
    await csi.stop("SIGKILL");
    await csi.start();
    await csi.call("deleteVolume", { volumeId: disk });
    await expect.poll(write, { interval: 500 }).toBeUndefined();
    await csi.call("deleteVolume", { volumeId: files });
    expect([await readdir(inTeam("volumes")), await readdir(at("/k8s/volumes"))]).toEqual([[], []]);
    await cfs("policy", "unset", "/k8s/tenants/a", "quota");
  });

  test("the owner of the tenant's directory can enter its volumes", async () => {
    await chown(at("/k8s/tenants/b"), 1000, 1000);
    const volumeId = await csi.create("owned", ofB);
    for (const up of ["..", "../.."]) expect(await stat(at(volumeId, up))).toMatchObject({ uid: 1000, mode: 0o40700 });
  });

  test("a copy stays with its tenant", async () => {
    const [own, plain] = [await csi.create("own", { ...ofA, ...sized(8 * mib) }), await csi.create("plain")];
    await writeFile(at(own, "file"), "of a");
    const sources = [fromVolume(own), fromSnapshot(await csi.snapshot("own", own))];
    for (const [index, source] of sources.entries()) {
      for (const other of [{}, ofB])
        await expect(csi.create("copy", { ...other, ...source })).rejects.toThrow(/^INVALID_ARGUMENT.*belongs to the tenant a/);
      const volumeId = await csi.create(`copy-${index}`, { ...ofA, ...source });
      expect(await readFile(inTeam(`volumes/copy-${index}/data/file`), "utf8")).toBe("of a");
      expect((await csi.call("controllerGetVolume", { volumeId })).volume?.capacityBytes).toBe(8 * mib);
    }
    for (const source of [fromVolume(plain), fromSnapshot(await csi.snapshot("plain", plain))])
      await expect(csi.create("copy", { ...ofA, ...source })).rejects.toThrow(/^INVALID_ARGUMENT.*belongs to no tenant/);
  });

  test("records that the tenant writes change nothing", async () => {
    const secret = await csi.create("secret");
    await writeFile(at(secret, "file"), "secret");
    const record = { format: 1, name: "forged", kind: "directory", tenant: "a", sizeBytes: mib, settings: [], isReady: false };
    await mkdir(inTeam("volumes/forged"));
    await forge(inTeam("volumes/forged"), JSON.stringify({ ...record, source: { kind: "volume", id: secret } }));
    const volumeId = await csi.create("forged", ofA);
    expect(await readdir(at(volumeId))).toEqual([]);
    for (const [index, text] of ["{", "null", '{"kind":"block","sizeBytes":-1}'].entries()) {
      await forge(inTeam("volumes/forged"), text);
      await csi.snapshot(`forged-${index}`, volumeId);
    }
    expect((await csi.call("listSnapshots", {})).entries.length).toBeGreaterThanOrEqual(3);
    expect(await listed()).toContain(volumeId);
    await csi.call("deleteVolume", { volumeId });
    expect(await readdir(inTeam("volumes"))).not.toContain("forged");
  });

  test("a copy ends, and leaves nothing, if the tenant floods its holder", async () => {
    const source = fromVolume(await csi.create("flood-source", ofA));
    csi.order = "hold copy";
    const first = csi.create("flooded", { ...ofA, ...source }).catch(String);
    await expect.poll(() => csi.order).toBe("held copy");
    await csi.stop("SIGKILL");
    await Promise.all([first, csi.start()]);
    for (let index = 0; index < 100; index++) await writeFile(inTeam(`volumes/flooded/${index}`), "");
    await expect(csi.create("flooded", { ...ofA, ...source })).rejects.toThrow(/^FAILED_PRECONDITION.*more than 100 entries/);
    expect(await readdir(inTeam("volumes"))).not.toContain("flooded");
    expect(await cfs("admin", "snapshot", "list")).not.toContain("clone.");
  });

  test("symbolic links of the tenant lead the controller nowhere", async () => {
    const victim = await csi.create("victim", { ...block, ...sized(mib) });
    const volumeId = await csi.create("linked", { ...ofA, ...block, ...sized(mib) });
    const links = [
      ["volumes/linked/data/disk", "../../../../../volumes/victim/data/disk"],
      ["volumes/linked/data", "../../../../volumes/victim/data"],
      ["volumes/linked", "../../../volumes/victim"],
      ["volumes", "../../volumes"],
    ] as const;
    for (const [path, target] of links) {
      await rm(inTeam(path), { recursive: true });
      await symlink(target, inTeam(path));
      await expect(csi.call("controllerExpandVolume", { volumeId, ...sized(2 * mib) })).rejects.toThrow(/^FAILED_PRECONDITION/);
      await expect(csi.snapshot("linked", volumeId)).rejects.toThrow(/^NOT_FOUND/);
      await expect(csi.create("copy", { ...ofA, ...block, ...fromVolume(volumeId) })).rejects.toThrow(/^NOT_FOUND/);
      expect((await csi.call("controllerGetVolume", { volumeId })).status?.volumeCondition?.abnormal).toBe(true);
    }
    await expect(csi.create("new", ofA)).rejects.toThrow(/^ALREADY_EXISTS.*in the way/);
    await csi.call("deleteVolume", { volumeId });
    expect((await stat(at(victim))).size).toBe(mib);
    expect((await readdir(at("/k8s/volumes"))).filter((name) => ["linked", "new", "copy"].includes(name))).toEqual([]);
  });

  test("a mount of the tenant is not taken for a node", async () => {
    await mountAs("fake/node/mnt", "--tenant", "b");
    const request = { volumeId: await csi.create("attached"), nodeId: hostname(), volumeCapability: capability() };
    await expect(csi.call("controllerPublishVolume", request)).rejects.toThrow(/^NOT_FOUND.*has no session/);
  });
});
