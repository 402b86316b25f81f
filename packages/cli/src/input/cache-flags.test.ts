import { resolve } from "node:path";
import { expect, test } from "vitest";
import { parseHelperArguments } from "../mount/mount-helper-options.ts";
import { configOfText } from "../nfs/read-config.ts";
import { cacheDropIn } from "../setup/systemd.ts";
import { cacheOptionsOf, parseCacheSize } from "./cache-flags.ts";

const GiB = 2 ** 30;
const cluster = "stores: {c: {type: cluster}}\nshares: [{name: a, metadata: c}]\n";

test.each(["512G", "512g", "512GiB", "512Gi", "512 GiB", "0.5T", "549755813888"])("%s is a size", (text) => {
  expect(parseCacheSize(text)).toBe(512 * GiB);
});

test.each(["500", "15M", "101T", "0"])("%s is out of range", (text) => {
  expect(() => parseCacheSize(text)).toThrow("16M to 100T");
});

test("a directory becomes absolute and has a default size, and a size needs a directory", () => {
  expect(cacheOptionsOf({ cacheDir: "c/" })).toEqual({ directory: resolve("c"), sizeBytes: 100 * GiB });
  expect(() => cacheOptionsOf({ cacheSize: GiB })).toThrow("no directory");
});

test("fstab has the same options", () => {
  const request = parseHelperArguments(["h:1", "/m", "-o", 'cache_dir="/a,b",cache_size=1G,nocache_passthrough']);
  expect(cacheOptionsOf(request)).toEqual({ directory: "/a,b", sizeBytes: GiB, hasPassthrough: false });
  expect(() => parseHelperArguments(["h:1", "/m", "-o", "cache_size=1G"])).toThrow("no directory");
});

test("in the file of an NFS gateway the path begins at the file, and flags go first", () => {
  const { cache } = configOfText(`${cluster}cache-dir: c\ncache-size: 2G`, "/etc/nfs.yaml", { cacheSize: GiB });
  expect(cache).toEqual({ directory: "/etc/c", sizeBytes: GiB });
  expect(() => configOfText(`${cluster}cache-size: 2G`, "nfs.yaml", {})).toThrow('nfs.yaml:3: "cache-size"');
  expect(() => configOfText("shares: [{name: a, directory: b}]\ncache-dir: c", "nfs.yaml", {})).toThrow("serves none");
});

test("the unit of a mount starts after the disk of its cache", () => {
  const { text } = cacheDropIn("cfs-mount@m.service", { directory: "/nvme/a b", sizeBytes: GiB });
  expect(text).toContain("After=nvme.mount nvme-a\\x20b.mount\n");
  expect(text).toContain('"CFS_MOUNT_CACHE_DIR=/nvme/a b"');
});
