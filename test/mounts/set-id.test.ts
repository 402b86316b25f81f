/** Needs root and FUSE. Set-id programs and devices work only on a mount that asks for them. */
import { join } from "node:path";
import { Cluster } from "@cfs/testkit";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { whySkipped } from "../settings.ts";
import { installHelpers } from "./mount-command.ts";

/** Prints the user that a set-id program runs as, and whether a device file opens. */
const probe = `probe() {
  echo $(setpriv --reuid 1000 --regid 1000 --clear-groups env -C "$1" ./id -u) $(cat "$1/null" 2>/dev/null && echo opens || echo refused)
}`;

describe.skipIf(whySkipped("set-id programs") !== null)("a set-id program and a device file", () => {
  let cluster: Cluster;

  async function probed(flags: readonly string[]): Promise<string> {
    const mount = await cluster.mount({ flags });
    const { stdout } = await cluster.run("bash", ["-c", `${probe}; probe ${mount.path}`]);
    await mount.umount();
    return stdout.trim();
  }

  beforeAll(async () => {
    cluster = await Cluster.start({ drives: 1, shards: 1 });
    const mount = await cluster.mount();
    const script = `chmod 755 ${cluster.base}; cd ${mount.path}; install -m 4755 /usr/bin/id id; mknod -m 666 null c 1 3`;
    await cluster.run("bash", ["-ec", script]);
    await mount.umount();
  });
  afterAll(() => cluster.destroy());

  test("work only with the options of cfs mount", async () => {
    expect(await probed([])).toBe("1000 refused");
    expect(await probed(["--suid", "--no-dev"])).toBe("0 refused");
    expect(await probed(["--no-suid", "--dev"])).toBe("1000 opens");
  });

  test("work only with the words of mount(8) and fstab, and a remount gives no right unasked", async () => {
    const line = (options: string): string => `echo "${cluster.address}\t${join(cluster.base, "mnt")}  fuse.cfs ${options} 0 0" >fstab`;
    const script = `${probe}
      ${line("defaults")}; mount -T fstab -a; probe mnt
      mount -T fstab -o remount,ro $PWD/mnt; probe mnt
      mount -T fstab -o remount,dev $PWD/mnt; probe mnt; umount mnt
      ${line("_netdev,suid")}; mount -T fstab -a; probe mnt; umount mnt
      mount ${cluster.address} mnt -t fuse.cfs -o suid,dev,nosuid; probe mnt; umount mnt`;
    const { stdout, stderr } = await cluster.run(...installHelpers(cluster)(script));
    expect([stderr, ...stdout.trim().split("\n")]).toEqual(["", "1000 refused", "1000 refused", "1000 opens", "0 refused", "1000 opens"]);
  });
});
