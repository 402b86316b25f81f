/** What the doctor says about the raw devices that servers report. */
import { expect, test } from "vitest";
import { deviceFindings } from "./devices.ts";

test("each device says whether passthrough and streams are in use, and why not", () => {
  const device = {
    path: "/dev/nvme0n1",
    canZero: true,
    lostBytes: 0,
    passthroughProblem: "",
    streamsProblem: "it has none",
    directoryFileSystem: 1,
  };
  const sata = { ...device, path: "/dev/sda", canZero: false, passthroughProblem: "it is no NVMe\u001b device" };
  const found = deviceFindings([
    { node: 1, path: "/d1" },
    { node: 1, path: "/d2", device },
    { node: 2, path: "/d1", device: sata },
  ]);
  expect(found.map(({ level }) => level)).toEqual(["ok", "ok", "warning"]);
  expect(found[0]?.found).toBe("/dev/nvme0n1 of /d2 on server 1: passthrough in use; no write streams (FDP): it has none");
  expect(found[1]?.found).toMatch(/^\/dev\/sda of \/d1 on server 2: no passthrough: it is no NVMe[^\u001b]+ device;/);
});
