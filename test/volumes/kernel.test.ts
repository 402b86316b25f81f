/**
 * The kernel's nbd in QEMU, with ext4 and XFS, under kill -9. Needs root.
 * CFS_LONG=1 runs 50 rounds for each back end. In a cluster, each round also kills a node.
 */
import { randomInt } from "node:crypto";
import { copyFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Guest, whyNoGuests } from "@cfs/testkit";
import type { CommandResult } from "@cfs/testkit";
import { afterAll, beforeAll, describe, expect, test, vi } from "vitest";
import { isLong } from "../settings.ts";
import { MiB, Site } from "./site.ts";
import type { Kind } from "./site.ts";

const reason = whyNoGuests();
if (reason !== null) console.warn(`the kernel's nbd is not tested: ${reason}`);
const rounds = isLong ? 50 : 1;
const kinds: readonly Kind[] = ["file", "s3", "cluster"];
let guest: Guest;

const connect = (site: Site, name: string): string => `nbd-client $HOST ${site.port} /dev/nbd0 -N ${name} -C ${name.includes("/") ? 2 : 1}`;
const untilFree = "while [ -e /sys/block/nbd0/pid ]; do sleep 0.05; done";
const disconnect = `nbd-client -d /dev/nbd0; ${untilFree}`;
const files = (mode: string): string => `python3 -IS $SHARED/files.py ${mode} /mnt $SHARED/acks`;
const check = `mount /dev/nbd0 /mnt; ${files("check")}; umount /mnt; e2fsck -fn /dev/nbd0`;

function startWriter(): Promise<CommandResult> {
  return guest.run(`mount -o discard /dev/nbd0 /mnt; ${files("write")}`, 600_000);
}

async function untilMoreFiles(writer: Promise<CommandResult>): Promise<void> {
  const count = (): number => statSync(join(guest.directory, "acks")).size;
  const goal = count() + randomInt(3, 25);
  const progress = vi.waitUntil(() => count() > goal, { timeout: 120_000, interval: 7 });
  expect(await Promise.race([progress.then(() => null), writer])).toBeNull();
}

async function killAndCheck(site: Site, name: string, round: number): Promise<void> {
  const writer = startWriter();
  await untilMoreFiles(writer);
  if (round % 3 === 0) await site.api("snapshot", { name: "db", snapshot: `s${round}` }).then(() => untilMoreFiles(writer));
  const { cluster } = site;
  const node = round % 2 === 0 ? await cluster?.serving() : cluster?.nodes[round % 3];
  // The file system must see no error from this.
  await node?.end("SIGKILL").then(() => untilMoreFiles(writer));
  // Some rounds last until an upload to S3 has begun.
  if (site.s3 !== null && round % 3 === 1) {
    const newestLog = (): Promise<string> => site.must("sh", "-c", "ls -v volumes/log-* | tail -1");
    const before = await newestLog();
    await expect.poll(newestLog, { timeout: 120_000, interval: randomInt(50, 1_000) }).not.toBe(before);
  }
  await site.stop("SIGKILL");
  if (round % 2 === 1) await site.loseKeptChanges();
  // Otherwise the kernel waits 30 s for the requests that were under way.
  await guest.must("nbd-client -d /dev/nbd0");
  expect((await writer).stderr).toMatch(/Errno (5|30)/);
  await Promise.all([guest.must(`umount /mnt; ${untilFree}`), site.start()]);
  await Promise.all([guest.must(`${connect(site, name)}; ${check}`), node && isLong ? cluster?.restart(node) : null]);
}

describe.skipIf(reason !== null)("the kernel", { timeout: 300_000 * rounds }, () => {
  beforeAll(async () => {
    guest = await Guest.boot({ modules: ["nbd"] });
    copyFileSync(join(import.meta.dirname, "src/files.py"), join(guest.directory, "files.py"));
  });
  afterAll(() => guest?.close());

  test("XFS is cloned while it is mounted, grows, and frees space with fstrim", async () => {
    await using site = await Site.open("memory");
    await site.start();
    const name = await site.attached("db", 512 * MiB);
    await guest.must(`${connect(site, name)}; mkfs.xfs -q /dev/nbd0; mount /dev/nbd0 /mnt; cp /usr/bin/bash /mnt; sync /mnt/bash /mnt`);
    await site.api("clone", { source: "db", name: "copy" });
    await site.api("resize", { name: "copy", sizeBytes: 1024 * MiB });
    await guest.must(
      `rm /mnt/bash; umount /mnt; ${disconnect}; ${connect(site, "copy")}; mount /dev/nbd0 /mnt; cmp /usr/bin/bash /mnt/bash`,
    );
    expect(await guest.must("xfs_growfs /mnt; rm /mnt/bash; umount /mnt; mount /dev/nbd0 /mnt")).toContain("to 262144");
    const allocated = async (): Promise<number> => Number((await site.api("describe", { name: "copy" }))["allocatedBytes"]);
    const before = await allocated();
    await guest.must(`fstrim /mnt; umount /mnt; xfs_repair -n /dev/nbd0; ${disconnect}`);
    expect(await allocated()).toBeLessThan(before);
  });

  test.each(kinds)("ext4 keeps all that was synced after kill -9: %s", async (kind) => {
    await using site = await Site.open(kind, 3);
    await site.start();
    const name = await site.attached("db", 128 * MiB);
    writeFileSync(join(guest.directory, "acks"), "");
    await guest.must(`: >$SHARED/acks; ${connect(site, name)}; mkfs.ext4 -q -b 4096 /dev/nbd0`);
    for (let round = 0; round < rounds; round++) {
      await killAndCheck(site, name, round);
      if (isLong) console.log(`${kind}: round ${round + 1} of ${rounds}`);
    }
    await site.api("clone", { source: "db@s0", name: "copy" });
    const fsck = await guest.must(
      `${disconnect}; ${connect(site, "copy")}; mount /dev/nbd0 /mnt; umount /mnt; e2fsck -fn /dev/nbd0; ${disconnect}`,
    );
    expect(fsck).not.toContain("Fix?");
  });
});
