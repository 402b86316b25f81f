import { expect, test } from "vitest";
import { namesIn, rulesOf, targetOf } from "./device-access.ts";
import { bestName, genericNodeOf } from "./device-names.ts";

const byId = (name: string): string => `/dev/disk/by-id/${name}`;
const [namespace, partition] = [byId("nvme-eui.0025385b"), "/dev/disk/by-partuuid/0a1b-02"];

test.each([
  [["nvme-ACME_123", "nvme-eui.0025385b"], "nvme-eui.0025385b"],
  [["ata-ACME_123", "wwn-0x5000"], "wwn-0x5000"],
  [["dm-name-mpatha", "wwn-0x5000", "dm-uuid-mpath-35000"], "dm-uuid-mpath-35000"],
  [["lvm-pv-uuid-abc", "virtio-one"], "virtio-one"],
])("of the names %j, udev gets %s", (names, best) => {
  expect(bestName(names.map(byId))).toBe(byId(best));
});

test("a partition is known by its own id", () => {
  expect(bestName([`${namespace}-part2`, partition])).toBe(partition);
});

test("no name counts that can mean another disk, or that udev would read as a pattern", () => {
  const names = ["lvm-pv-uuid-abc", "ata-*", "ata-a|b", 'ata-a", RUN+="x', "ata-a\n"].map(byId);
  expect(bestName([...names, "/dev/sda", "/dev/disk/by-path/pci-0000:00:04.0"])).toBeNull();
});

test("only a whole namespace brings its node for passthrough", () => {
  const rules = rulesOf([namespace, `${namespace}-part2`, partition, byId("wwn-0x5000")]);
  expect(rules.match(/"nvme-generic".*/g)).toEqual([expect.stringMatching(/RESULT=="eui.0025385b", OWNER="cfs"$/)]);
  expect(["/dev/nvme10n2", "/dev/nvme1n1p2", "/dev/sda"].map((path) => genericNodeOf({ path }))).toEqual(["/dev/ng10n2", null, null]);
});

test("the rules are the list of the devices", () => {
  expect(namesIn(`${rulesOf([namespace, partition])}# SYMLINK=="disk/by-id/old"\n`)).toEqual([namespace, partition]);
});

test("a boot waits for a device, and does not need it", () => {
  const unit = String.raw`dev-disk-by\x2did-nvme\x2deui.0025385b.device`;
  expect(targetOf([namespace]).match(/^\w+=dev.*/gm)).toEqual([`Wants=${unit}`, `After=${unit}`]);
});
