/**
 * The packages for arm64, built on x86-64 and run by QEMU. Needs CFS_LONG=1, root, FUSE,
 * qemu-system-arm, and what docs/operating/packages.md names for `--arch`.
 */
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ownVersion } from "@cfs/core";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { isLong, whySkipped } from "../settings.ts";
import { buildInto, must, timeout, unpackImage } from "./image-archive.ts";
import { redHatLibrary } from "./red-hat-root.ts";

const what = "arm64 under QEMU";
const why = process.arch === "x64" ? (isLong ? null : "it needs CFS_LONG=1") : "the other tests run on arm64 itself";
if (why !== null) console.warn(`${what} is not tested: ${why}`);

const version = ownVersion();
const qemu = ["qemu-aarch64", "-L", "/usr/aarch64-linux-gnu", "-cpu", "neoverse-n1"] as const;
let out = "";

function withQemu(...command: string[]): Promise<string> {
  return must(out, "bash", join(import.meta.dirname, "with-qemu.sh"), ...command);
}

describe.skipIf(why !== null || whySkipped(what) !== null)("arm64 under QEMU", { timeout }, () => {
  beforeAll(async () => {
    out = mkdtempSync(join(tmpdir(), "cfs-arm64-"));
    await buildInto(out, "--arch", "all", "image", "deb", "rpm", "archive");
    for (const architecture of ["amd64", "arm64"]) await unpackImage(out, architecture);
  }, timeout);
  afterAll(() => rmSync(out, { recursive: true, force: true }));

  test("the packages say arm64, and all machine code in the image is for it", async () => {
    expect(await must(out, "dpkg-deb", "--field", `cfs_${version}_arm64.deb`, "Architecture")).toBe("arm64\n");
    expect(await must(out, "rpm", "-qp", "--queryformat=%{ARCH}", `cfs-${version}-1.aarch64.rpm`)).toBe("aarch64");
    const headers = await must(out, "sh", "-c", "find arm64 -type f -exec readelf -h {} + 2>/dev/null | grep Machine:");
    expect(new Set(headers.match(/\S+$/gm))).toEqual(new Set(["AArch64"]));
    const licences = readFileSync(join(out, "arm64/usr/share/doc/cfs/licences.txt"), "utf8");
    // The later mentions stand above the texts.
    expect(licences.match(/^Debian librocksdb/gm)?.length).toBeGreaterThan(1);
  });

  test("the archive and the packages have the program of the image", async () => {
    await must(out, "tar", "-xf", `cfs-${version}-linux-aarch64.tar.gz`);
    await must(out, "dpkg-deb", "--extract", `cfs_${version}_arm64.deb`, "deb");
    await must(out, "rpm", "--root", join(out, "rpm"), "--ignorearch", "--nodeps", "--noscripts", "-i", `cfs-${version}-1.aarch64.rpm`);
    for (const top of [`cfs-${version}-linux-aarch64`, "deb/usr", "rpm/usr"])
      for (const path of ["bin/cfs", "lib/cfs"]) expect(await must(out, "diff", "-r", join(top, path), join("arm64/usr", path))).toBe("");
  });

  test("the program can be loaded with pages of 64 KiB", async () => {
    const headers = await must(out, "sh", "-c", "cd arm64/usr/lib/cfs && readelf -lW node lib/* native/*");
    const loads = [...headers.matchAll(/^ +LOAD +(\S+) +(\S+) .* (\S+)$/gm)].map((found) => found.slice(1).map(Number));
    expect(loads.length).toBeGreaterThan(20);
    expect(loads.filter(([offset = 0, address = 0, align = 0]) => align < 65_536 || (address - offset) % 65_536 !== 0)).toEqual([]);
  });

  test("the code cache fits another processor than the one that made it", async () => {
    const text = await withQemu("sh", "-c", "NODE_DEBUG=cfs arm64/usr/bin/cfs version 2>&1");
    expect(text).toContain(", arm64)");
    expect(new Set(text.match(/code cache \w+/g))).toEqual(new Set(["code cache used"]));
  });

  test("codes, checksums and ciphers run the instructions for them, and give the results of x86-64", async () => {
    const command = (name: string): [string, ...string[]] => [
      `${name}/usr/lib/cfs/node`,
      join(import.meta.dirname, "vector-work.cjs"),
      join(out, name, "usr/lib/cfs/native/cfs.node"),
    ];
    // QEMU shows each instruction when it first runs.
    const traced = await must(out, "sh", "-c", '"$@" 2>trace', "sh", ...qemu, "-d", "in_asm", ...command("arm64"));
    expect(traced).toBe(await must(out, ...command("amd64")));
    const parts = readFileSync(join(out, "trace"), "utf8").split(/^WORK /m);
    const expected = {
      parity: / tbl /,
      "parity update": / tbl /,
      "CRC32C of blocks": / crc32cx /,
      "CRC32C of S3": / pmull2 /,
      CRC64: / pmull2 /,
      BLAKE3: / add +v\d+\.4s/,
      "AES-XTS": / aese /,
      "AES-GCM": / aese /,
      "SHA-256": / sha256h /,
    };
    const plain = Object.entries(expected).filter(([name, sign]) => !sign.test(parts.find((part) => part.startsWith(`${name}\n`)) ?? ""));
    expect(plain).toEqual([]);
  });

  test("with the glibc of AlmaLinux 9, a server and a mount open the drives of x86-64, and the reverse", async () => {
    const programs = ["amd64", "arm64", "amd64"].map((name) => join(out, name, "usr/bin/cfs"));
    const library = `QEMU_LD_PREFIX=${await redHatLibrary(out, "aarch64", "2.34")}`;
    expect(await withQemu("env", library, "bash", join(import.meta.dirname, "take-turns.sh"), ...programs)).toContain("3 turns");
  });

  test("the Rust tests pass, and those of io_uring on a kernel for arm64 with pages of 16 KiB", async () => {
    const text = await must(out, "bash", join(import.meta.dirname, "arm64-native.sh"), "arm64");
    expect(text.match(/test result: ok\. [1-9]/g)?.length).toBeGreaterThan(10);
  });
});
