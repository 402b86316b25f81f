import type { Disk } from "@cfs/api";
import { expect, test } from "vitest";
import { type DiskFacts, judgeDisks } from "./disks.ts";

function on(path: string, disk: object = {}): DiskFacts["drives"][number] {
  return { path, fileSystem: path, disks: [{ device: "/dev/sda", model: "M", serial: "S", health: null, whyUnread: "", ...disk } as Disk] };
}

test.each<[Partial<DiskFacts>, RegExp]>([
  [{}, /^$/],
  [{ hasSmartctl: false, drives: [on("/a", { whyUnread: "none" })] }, /^smartctl is not installed$/],
  [{ hasSmartctl: false, ageMs: null, drives: [on("/a", { device: "/dev/vda" })] }, /^$/],
  [{ ageMs: null, isServerRunning: false }, /^$/],
  [{ ageMs: 7_200_000 }, /was not read for 2 h/],
  [{ ageMs: 7_200_000, isOff: true, drives: [on("/a", { whyUnread: "off" })] }, /^$/],
  [{ drives: [on("/a"), on("/b")] }, /^\/b and \/a are both on \/dev\/sda$/],
  [{ drives: [on("/a", { whyUnread: "Unknown USB bridge" })] }, /serial S.*Unknown USB bridge/],
  [{ drives: [on("/a", { health: { failure: "worn out" } })] }, /announces its failure: worn out/],
])("the warnings of case %#", (change, wanted) => {
  const findings = judgeDisks({ drives: [on("/a")], hasSmartctl: true, ageMs: 0, isServerRunning: true, ...change });
  expect(findings.flatMap(({ level, found }) => (level === "ok" ? [] : found)).join()).toMatch(wanted);
});
