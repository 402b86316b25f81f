import { expect, test } from "vitest";
import { UsageError } from "../input/parse.ts";
import { parseHelperArguments } from "./mount-helper-options.ts";

test("mount(8) calls with source, mount point and options", () => {
  expect(parseHelperArguments(["127.0.0.1:9400", "/mnt/cfs", "-o", "rw"])).toEqual({
    server: { host: "127.0.0.1", port: 9400, others: [] },
    mountpoint: "/mnt/cfs",
    isRemount: false,
    isFake: false,
    ro: false,
    cacheMode: "writethrough",
    directWrites: true,
    logLevel: "info",
    flagWords: [],
  });
});

test("everything that fstab may say is taken in silence", () => {
  const words = "defaults,auto,_netdev,nofail,x-systemd.automount,comment=home,default_permissions,dev,suid,rw,nonempty";
  const request = parseHelperArguments(["[::1]:9400", "/mnt/a b", "-o", words]);
  expect(request).toMatchObject({
    server: { host: "::1", port: 9400, others: [] },
    mountpoint: "/mnt/a b",
    ro: false,
    dev: true,
    suid: true,
    flagWords: [],
  });
});

test.each([
  ["ro", { ro: true }],
  [
    'auto_unmount,bg,netdev,iversion,fsname=a,subtype=b,max_read=1,blksize=1,user_id=0,rootmode=4,context="u:r:t:s0:c1,c2",ro',
    { ro: true },
  ],
  ["ro,rw", { ro: false }],
  ["remount,ro,user_id=0,group_id=0", { isRemount: true, ro: true }],
  ["nodev,nosuid", { dev: false, suid: false }],
  ["allow_other", { allowOther: true }],
  ["noallow_other", { allowOther: false }],
  ["noatime,noexec,sync", { flagWords: ["noatime", "noexec", "sync"] }],
  ["noatime,noexec,exec,relatime", { flagWords: ["exec", "relatime"] }],
  ["user", { dev: false, suid: false, flagWords: ["noexec"] }],
  ["user,exec,suid", { dev: false, suid: true, flagWords: ["exec"] }],
  [
    "uid=1000,gid=100,cache_mode=none,nodirect_writes,data_threads=3,nosupervisor,log=/var/log/a,log_level=debug",
    {
      uid: 1000,
      gid: 100,
      cacheMode: "none",
      directWrites: false,
      dataThreads: 3,
      supervisor: false,
      log: "/var/log/a",
      logLevel: "debug",
    },
  ],
])("-o %s", (words, expected) => {
  expect(parseHelperArguments(["h:1", "/m", "-o", words])).toMatchObject(expected);
  expect(parseHelperArguments(["-o", words, "h:1", "/m"])).toMatchObject(expected);
});

test("flags of mount(8): sloppy, fake, read only, namespace, type", () => {
  expect(parseHelperArguments(["h:1", "/m", "-sfnv", "-N", "1", "-t", "fuse.cfs", "-o", "made-up"])).toMatchObject({ isFake: true });
  expect(parseHelperArguments(["h:1", "/m", "-r"])).toMatchObject({ ro: true });
});

test.each([
  [["h:1", "/m", "-o", "made-up"], 'unknown mount option "made-up"'],
  [["h:1", "/m", "-o", "cache_mode=fast"], "is not a cache mode; expected writethrough, writeback, none"],
  [["h:1", "/m", "-o", "uid=joe"], '"joe" is not a whole number'],
  [["h:1"], "expected HOST:PORT and MOUNTPOINT"],
  [["h:1", "/m", "/n"], "expected HOST:PORT and MOUNTPOINT"],
  [["h:1", "/m", "-o"], "-o needs a value"],
  [["h:1", "/m", "--bind"], "unknown flag --bind"],
  [["not an address", "/m"], "is not an address"],
])("%j is refused", (args, message) => {
  expect(() => parseHelperArguments(args)).toThrow(UsageError);
  expect(() => parseHelperArguments(args)).toThrow(message);
});
