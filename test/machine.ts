/**
 * Runs before the system tests, and says what this machine lacks for them. The tests that need it
 * skip themselves. In CI that is an error, or a run without root would be green.
 */
import { spawnSync } from "node:child_process";
import { whyNoFuseSyncs } from "@cfs/native";
import { whyNoDrives, whyNoGuests, whyNoMounts } from "@cfs/testkit";

export async function setup(): Promise<void> {
  // Many tests close files while they hold up a server, as root's mounts can on a newer kernel.
  if (whyNoFuseSyncs() !== "") process.env["CFS_MOUNT_WRITE_BEHIND"] = "1";
  const hasNamespaces = spawnSync("unshare", ["--net", "nft", "add table ip faults"]).status === 0;
  const reasons = {
    mounts: whyNoMounts(),
    "drives on loop devices": await whyNoDrives("loop"),
    // `npm test` and `test:data` boot none, and do not set them up.
    "virtual machines": ["first", "data"].includes(process.env["CFS_SYSTEM_TESTS"] ?? "") ? null : whyNoGuests(),
    "networks of several hosts": hasNamespaces ? null : "they need root, network namespaces and nft",
  };
  const lines = Object.entries(reasons).flatMap(([what, why]) => (why === null ? [] : [`  tests with ${what}: ${why}`]));
  if (lines.length === 0) return;
  const text = `this machine cannot run:\n${lines.join("\n")}`;
  if (process.env["CI"] !== undefined) throw new Error(`CI must run all system tests, but ${text}`);
  console.warn(`Some tests are left out, because ${text}`);
}
