/** A server whose raw device is a partition of QEMU's NVMe, with a mount. Needs root and QEMU. */
import { truncateSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import type { Drive, LocatedDrive } from "@cfs/api";
import { Guest, programArguments, whyNoGuests } from "@cfs/testkit";
import { expect, onTestFinished, test } from "vitest";
import { Site } from "../nfs/site.ts";

const whyNot = whyNoGuests();
if (whyNot !== null) console.warn(`a server on emulated NVMe is not tested: ${whyNot}`);

const longMs = 600_000;
const named = `named() { dirname "$(grep -la "$1" /sys/block/nvme?n?/device/serial)" | cut -d/ -f4; }`;

function diskIn(base: string, serial: string): string[] {
  writeFileSync(join(base, serial), "");
  truncateSync(join(base, serial), 1 << 30);
  return [
    "-drive",
    `file=${join(base, serial)},format=raw,if=none,cache=unsafe,id=${serial}`,
    "-device",
    `nvme,serial=${serial},drive=${serial}`,
  ];
}

test.skipIf(whyNot !== null)(
  "fragments go by passthrough, survive a kill, and the drive has the disk of its device",
  { timeout: 2 * longMs },
  async () => {
    const site = new Site();
    onTestFinished(() => site[Symbol.asyncDispose]());
    await site.isolate();
    const hardware = ["FOLDER", "DEVICE"].flatMap((serial) => diskIn(site.base, serial));
    await using guest = await Guest.boot({ modules: ["nvme", "fuse"], memoryMiB: 2048, namespace: basename(site.base), hardware });
    const cfs = [process.execPath, ...programArguments([])].join(" ");
    const start = (flags: string): string => `rm -f started
    ${cfs} server start --data /mnt/drive --shards 1 ${flags} >started 2>>log &
    echo $! >pid; until [ -s started ]; do kill -0 $! || { cat log; exit 1; }; sleep 1; done`;
    /** The block layer counts no command. */
    const sectorsWritten = async (): Promise<number> =>
      Number(await guest.must(`${named}; awk '{ print $7 }' /sys/block/$(named DEVICE)/stat`));
    await guest.must(
      `${named}
    until [ "$(ls -d /sys/block/nvme?n? | wc -l)" = 2 ]; do sleep 1; done
    addpart /dev/$(named DEVICE) 1 4096 2000000
    mkfs.ext4 -q -O ^has_journal -E nodiscard /dev/$(named FOLDER); mount --mkdir -o noinit_itable /dev/$(named FOLDER) /mnt/drive
    ${start("--device /dev/$(named DEVICE)p1")}
    mkdir /mnt/cfs; ${cfs} mount /mnt/cfs; head -c 6M /dev/urandom >source`,
      longMs,
    );
    await guest.must("dd if=source of=/mnt/cfs/first bs=1M conv=fsync status=none", longMs);
    const before = await sectorsWritten();
    await guest.must("dd if=source of=/mnt/cfs/second bs=1M conv=fsync status=none", longMs);
    expect((await sectorsWritten()) - before).toBeLessThan(1024);

    await guest.must(`kill -9 $(cat pid); while [ -e /proc/$(cat pid)/fd/0 ]; do sleep 1; done; ${start("")}`, longMs);
    await guest.must("for name in first second; do dd if=/mnt/cfs/$name bs=1M iflag=direct status=none | cmp - source; done", longMs);
    const { drives } = JSON.parse((await guest.run(`${cfs} admin drive list --long --json`, longMs)).stdout) as {
      drives: (Drive & LocatedDrive)[];
    };
    const device = { canZero: true, passthroughProblem: "", streamsProblem: expect.stringMatching(/\w/) as string };
    expect(drives).toMatchObject([{ device, disks: [{ serial: "DEVICE" }], checksumErrors: 0 }]);
    expect(drives[0]?.usedBytes).toBeGreaterThan(12 << 20);
  },
);
