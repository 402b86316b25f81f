/**
 * Needs root and QEMU. NVMe commands on the disks of a guest, by the steps of
 * native/crates/uring/examples/guest_check.rs. QEMU 7.2 has no FDP.
 */
import { execFile } from "node:child_process";
import { randomBytes } from "node:crypto";
import { mkdtempSync, readFileSync, rmSync, truncateSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { Guest, scriptArguments, whyNoGuests } from "@cfs/testkit";
import { afterAll, beforeAll, describe, expect, test } from "vitest";

const whyNot = whyNoGuests();
if (whyNot !== null) console.warn(`passthrough is not tested: ${whyNot}`);

const native = join(import.meta.dirname, "../../native");
const program = join(native, "target/release/examples/guest_check");
const mib = 1 << 20;
const large = "logical_block_size=4096,physical_block_size=4096";
/** Options of the controller and of its namespace. `mdts=3` takes 32 KiB in a command. */
const disks = {
  small: ["", ""],
  large: [",mdts=10", `,${large},nsid=5`],
  smallParts: [",mdts=3", ""],
  largeParts: ["", `,${large}`],
  shareable: [",subsys=one", ""],
  twoPaths: [",subsys=two", ""],
  metadata: ["", ",ms=8"],
  failing: ["", ""],
  slow: ["", ""],
  node: ["", ""],
} as const;
type Disk = keyof typeof disks;

const fault = (event: string, atMib: number, once: string): string =>
  `[inject-error]\nevent = "${event}"\nerrno = "5"\nsector = "${atMib * 2048}"\nonce = "${once}"\n`;
const faults = [...[1, 9, 17].map((at) => fault("write_aio", at, "on")), fault("write_aio", 25, "off"), fault("read_aio", 25, "off")];

function hardwareIn(folder: string): string[] {
  writeFileSync(join(folder, "faults"), faults.join(""));
  const devices = Object.entries(disks).flatMap(([name, [controller, namespace]]) => {
    const image = join(folder, name);
    writeFileSync(image, "");
    truncateSync(image, 32 * mib);
    const file = name === "failing" ? `blkdebug:${join(folder, "faults")}:${image}` : image;
    const limit = name === "slow" ? `,throttling.bps-write=${mib / 2}` : "";
    return [
      `-drive file=${file},format=raw,if=none,cache=unsafe,id=${name}${limit}`,
      `-device nvme,id=c${name},serial=LANE-${name}${controller}`,
      `-device nvme-ns,bus=c${name},drive=${name}${namespace}`,
    ];
  });
  const subsystems = ["-device nvme-subsys,id=one", "-device nvme-subsys,id=two"];
  return [...subsystems, "-device nvme,serial=LANE-twoPaths,subsys=two", ...devices.flat()].flatMap((line) => line.split(" "));
}

describe.skipIf(whyNot !== null)("passthrough", () => {
  let folder: string;
  let guest: Guest;
  /** Scripts know the name of the disk as `$disk`. */
  const on = (disk: Disk, script: string): Promise<string> =>
    guest.must(`disk=$(grep -lw LANE-${disk} /sys/block/nvme*/device/serial | cut -d/ -f4 | grep -v c)\n${script}`);

  beforeAll(async () => {
    await promisify(execFile)("cargo", ["build", "--release", "--locked", "--package", "cfs-uring", "--example", "guest_check"], {
      cwd: native,
    });
    folder = mkdtempSync(join(tmpdir(), "cfs-passthrough-"));
    guest = await Guest.boot({ modules: ["nvme"], hardware: hardwareIn(folder) });
    await guest.must(`until [ "$(ls /dev/ng* | wc -l)" = ${Object.keys(disks).length} ] &&
      [ "$(grep -lx live /sys/class/nvme/*/state | wc -l)" = ${Object.keys(disks).length + 1} ]; do sleep 0.2; done`);
  }, 600_000);

  afterAll(async () => {
    await (guest as Guest | undefined)?.close();
    if ((folder as string | undefined) !== undefined) rmSync(folder, { recursive: true });
  });

  test.for(["small", "large", "shareable"] as const)("commands move the bytes of the namespace %s, and release it", async (disk) => {
    await expect(on(disk, `${program} move $disk`)).resolves.toBe("");
  });

  test.for([
    { disk: "smallParts", start: 2049 * 512 },
    { disk: "largeParts", start: 257 * 4096 },
  ] as const)("commands stay within a partition of $disk", async ({ disk, start }) => {
    const size = 20 * mib;
    await on(disk, `addpart /dev/$disk 1 ${start / 512} ${size / 512}; ${program} move "$disk"p1`);
    const image = readFileSync(join(folder, disk));
    const isEmpty = (from: number, to: number): boolean => image.subarray(from, to).equals(new Uint8Array(to - from));
    expect([isEmpty(0, start), isEmpty(start, start + 8), isEmpty(start + size - 8, start + size)]).toEqual([true, false, false]);
    expect(isEmpty(start + size, image.length)).toBe(true);
  });

  test("a status that passes fails no request, and one that stays is an error", async () => {
    await expect(on("failing", `${program} errors $disk`)).resolves.toBe("");
  });

  test("a full queue fails no request, and changes no byte", async () => {
    await expect(on("small", `echo 8 >/sys/block/$disk/queue/nr_requests; ${program} crowd $disk`)).resolves.toBe("");
  });

  test("a write outlasts a reset of the controller", async () => {
    await expect(on("slow", `${program} reset $disk`)).resolves.toBe("");
  });

  test("the device stays claimed until the writes of a killed process have ended", async () => {
    await expect(on("slow", `${program} die $disk || echo $?; ${program} restart $disk`)).resolves.toBe("137\n");
  });

  test("a lane says why it sends no commands", async () => {
    const problem = `${program} problem $disk`;
    expect(await on("metadata", problem)).toBe("the format of the device has metadata\n");
    expect(await on("twoPaths", problem)).toBe("the device has several paths\n");
    const script = `generic=/dev/$(basename /sys/block/$disk/device/ng*)
      setpriv --bounding-set=-sys_admin ${problem}
      blockdev --setro /dev/$disk; ${problem}; blockdev --setrw /dev/$disk
      mv $generic /dev/kept; ${problem}
      cp -a "$(ls /dev/ng* | head -1)" $generic; ${problem}
      mv /dev/kept $generic`;
    expect((await on("small", script)).replaceAll(/ng\d+n1/g, "ngXn1").split("\n")).toEqual([
      "the device does not give its format: this process has no permission",
      "the device is read-only",
      "/dev/ngXn1 cannot be opened: it does not exist",
      "/dev/ngXn1 is another device",
      "",
    ]);
  });

  test("an event loop writes through a lane", async () => {
    const bytes = randomBytes(mib);
    writeFileSync(join(guest.directory, "bytes"), bytes);
    const node = [process.execPath, ...scriptArguments(join(import.meta.dirname, "passthrough-guest.ts"), [])].join(" ");
    const output = await on("node", `${node} /dev/$disk $SHARED/bytes; awk '{ print $7 }' /sys/block/$disk/stat`);
    const [report = "", countedSectors] = output.split("\n");
    expect(JSON.parse(report)).toEqual({ result: mib, passthroughProblem: null, streamsProblem: "the device has no FDP" });
    expect([countedSectors, bytes.equals(readFileSync(join(folder, "node")).subarray(0, mib))]).toEqual(["0", true]);
  });
});
