/** Real servers on made-up disks: warnings, drains, and what stays known. Needs root and FUSE. */
import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { readFile, writeFile } from "node:fs/promises";
import { basename } from "node:path";
import type { ClusterEvent } from "@cfs/api";
import { FakeDisks, withNodes } from "@cfs/testkit";
import type { TestNode } from "@cfs/testkit";
import { expect, onTestFinished, test, vi } from "vitest";
import { whySkipped } from "../settings.ts";

const patiently = { timeout: 120_000, interval: 3_000 };

test.skipIf(whySkipped("failing disks") !== null)(
  "disks are drained while that is safe, and found when they are dead",
  { timeout: 450_000 },
  async () => {
    using disks = new FakeDisks();
    vi.stubEnv("CFS_DISKS_ROOT", disks.root);
    onTestFinished(() => void vi.unstubAllEnvs());
    const prepare = async ({ data }: TestNode): Promise<void> => {
      for (const path of data) {
        disks.add(path, { serial: `SN-${basename(path)}`, slot: `Slot ${basename(path)}` });
        // The drain must not depend on how full the disk of this machine is.
        execFileSync("mount", ["--mkdir", "-t", "tmpfs", "-o", "size=2G,mode=700", "tmpfs", path]);
      }
      await disks.collect();
    };
    await withNodes({ drives: 3, serverFlags: ["--shards", "2"], prepare }, async (cluster) => {
      const [first, second, third] = cluster.nodes;
      const admin = async (line: string): Promise<string> => {
        const { stdout, stderr } = await cluster.cfs(["admin", ...line.split(" "), "--server", second.address]);
        return stdout + stderr;
      };
      const until = (line: string, text: RegExp) => expect.poll(() => admin(line), patiently).toMatch(text);
      const [content, writer] = [randomBytes(16 << 20), await cluster.mount()];
      await writeFile(`${writer.path}/file`, content, { flush: true });
      await writer.umount();

      for (const serial of ["SN-n3d1", "SN-n3d2"]) await disks.announceFailure(serial);
      await until("status", /n3d2\) of server 3 announces its failure.*ACME D1, serial SN-n3d2/);
      expect(await admin("drive locate sn-n3d1 --light on")).toMatch(/of server 3 is ok[^]*the light of Slot n3d1 .* is on/);
      expect(disks.read("sys/class/enclosure/0:0:9:0/Slot n3d1/locate")).toBe("1");

      // With one drive, server 3 could not hold its two fragments of each segment.
      expect(await admin("drive auto-drain on")).toContain("is on");
      await until("drive auto-drain", /n3d2\) of server 3 waits, because data is stored 4\+2, and .* unevenly/);
      await until("status --long", /n3d1\) of server 3 has left the cluster, and its failing disk is still in the machine/);
      expect(await admin("drive list --long")).toMatch(/ ok .*n3d2\n[^]*\(removed\).*SN-n3d1 +failing +35 °C/);
      const events = async (): Promise<ClusterEvent[]> => (JSON.parse(await admin("events --json")) as { events: ClusterEvent[] }).events;
      const ended = async () => (await events()).find(({ kind, phase }) => kind === "drive-failing" && phase === "end")?.text ?? "";
      // The status is computed for each call, and the events only once in a second.
      await expect.poll(ended, patiently).toContain("SN-n3d1");
      await until("status", /may fail now +2 drives, or 1 server/);
      const reader = await cluster.mount("reader");
      expect(content.equals(await readFile(`${reader.path}/file`))).toBe(true);
      await reader.umount();

      // After a loss of power, one server stays off, and another one has lost a disk.
      await Promise.all(cluster.nodes.map((node) => node.end("SIGKILL")));
      disks.pull("SN-n2d3");
      execFileSync("umount", [second.data[2]]);
      second.flags = ["--degraded"];
      await Promise.all([second, third].map((node) => cluster.restart(node)));
      await cluster.failStopped();
      await until(`drive locate ${first.data[0]}`, /of server 1 is away[^]*SN-n1d1[^]*35 °C/);
      await until("status --long", /n2d3\) of server 2 is missing.*serial SN-n2d3/);
      expect(await admin("drive locate SN-n2d3")).toMatch(/Slot n2d3[^]*gone[^]*35 °C/);
      await until("drive auto-drain", /n3d2\) of server 3 waits, because a server is down/);
    });
  },
);
