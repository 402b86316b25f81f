import { expect, test } from "vitest";
import { drivesDropIn, httpDropIn, mountpointOf, mountUnitOf, unitWord } from "./systemd.ts";

// The names are what systemd-escape --path prints.
test("each mount gets the address of its metrics in a drop-in of its own", () => {
  expect(httpDropIn(mountUnitOf("/mnt/cfs"), "[fe80::1%eth0]:9402")).toEqual({
    path: "/etc/systemd/system/cfs-mount@mnt-cfs.service.d/http.conf",
    text: '[Service]\nEnvironment="CFS_MOUNT_HTTP=[fe80::1%%eth0]:9402"\n',
  });
});

test.each([
  ["/mnt/data", "mnt-data"],
  ["/.a/my-b/.c", "\\x2ea-my\\x2db-.c"],
  ["/mnt/é $&", "mnt-\\xc3\\xa9\\x20\\x24\\x26"],
])("the unit for %s is %s", (path, instance) => {
  expect(mountUnitOf(path)).toBe(`cfs-mount@${instance}.service`);
  expect(mountpointOf(mountUnitOf(path))).toBe(path);
});

test("no path can add a line or a specifier to a unit", () => {
  expect(unitWord('/a "b" %h\\')).toBe('"/a \\"b\\" %%h\\\\"');
  expect(() => unitWord("/a\nUser=root")).toThrow("cannot name");
  expect(() => mountUnitOf(`/${"-".repeat(60)}`)).toThrow("too long");
});

function settings(...data: string[]): string[] {
  return drivesDropIn(data)
    .split("\n")
    .filter((line) => /^(?!After)\w+=/.test(line));
}

test("the server starts after each mount that may hold one of its drives", () => {
  const units = ["srv", "srv-disk\\x2d1", "srv-disk\\x2d1-cfs", "srv-b"];
  expect(drivesDropIn(["/srv/disk-1/cfs", "/srv/b"]).match(/^After=.*/gm)).toEqual(units.map((unit) => `After=${unit}.mount`));
});

test("the sandbox opens only as far as the drives need it", () => {
  expect(settings("/srv/cfs/d1", "/homework")).toEqual(["ProtectSystem=full"]);
  expect(settings("/home/d1")).toEqual(["AssertPathExistsGlob=", "ProtectSystem=full", "ProtectHome=no"]);
  expect(settings("/usr/local/d1")).toContain("ProtectSystem=no");
  expect(settings("/var/tmp/d1")).toContain("PrivateTmp=no");
});
