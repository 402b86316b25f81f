/** Hosts, gateways and volumes, from made-up reports and files. */
import { adminCalls } from "@cfs/api";
import { CfsError } from "@cfs/core";
import fc from "fast-check";
import { expect, test } from "vitest";
import { gatewayNamed } from "./front-ends.ts";
import type { FrontEnd } from "./front-ends.ts";
import { hostList } from "./host-list.ts";
import { LastHosts } from "./last-hosts.ts";
import { parseVolumeRecord, volumeList } from "./volume-list.ts";

const figures = (load: number) => ({ coreCount: 1, cpuShare: 0, memoryBytes: 2, memoryUsedBytes: 1, load });
const front = (host: string, more: Partial<FrontEnd> = {}): FrontEnd => ({
  clientId: host as never,
  host,
  version: "",
  tenantId: "",
  state: "connected",
  gateway: null,
  figures: figures(9),
  ageMs: 0,
  ...more,
});
const record = { format: 1, phase: "ready", sizeBytes: 4096, snapshots: [{}], image: "a/image" };

test("hosts in trouble come first, old figures are marked, and a mount does not speak for a server", () => {
  const servers = [1, 2].map((number) => ({
    number,
    host: `s${number}`,
    version: "",
    isUp: number === 1,
    figures: figures(number),
    ageMs: 900,
  }));
  const fronts = [front("s1"), front("old", { figures: null }), front("quiet", { state: "silent", ageMs: 20_000 }), front("")];
  const { hosts } = hostList(servers, fronts, { search: "", countMax: 0 });
  expect(hosts.map((host) => `${host.name} ${host.state} ${host.isStale} ${host.figures?.load}`)).toEqual([
    "s2 down true 2",
    "quiet silent true 9",
    "s1 up false 1",
    "old up false undefined",
  ]);
  expect(hostList(servers, fronts, { search: "S", countMax: 1 })).toMatchObject({ hosts: [{ name: "s2" }], omittedCount: 1 });
});

test("the host of a lost server stays known in the next roster, and grows old", () => {
  let nowMs = 0;
  const hosts = new LastHosts({ monotonicMs: () => nowMs });
  hosts.learn([{ number: 2 }], { of: () => ({ hostName: "s2", host: null }) as never, ageMsOf: () => 500 });
  nowMs = 60_000;
  hosts.learn([{ number: 2 }], { of: () => null, ageMsOf: () => 0 });
  expect(hosts.of(2)).toMatchObject({ host: "s2", ageMs: 60_500 });
});

test("a gateway without a report is known by its name", () => {
  const names = ["s3 gateway on h:9000", "nfs gateway on port 2049 (/state)", "/run/cfs-smb/0.0.0.0-445/share", "gateway nbd", "/mnt"];
  expect(names.map((name) => gatewayNamed(name)?.kind)).toEqual(["s3", "nfs", "smb", "nbd", undefined]);
});

test("a viewer gets no name of a share or of a directory", () => {
  const gateways = ["s3", "nfs", "smb"].map((kind) => ({ kind, serves: ["/merger"] }));
  expect(JSON.stringify(adminCalls.gatewayList.viewed?.({ gateways } as never))).not.toContain("merger");
});

const moving = { ...record, epoch: 3, attachments: [{ client: "h1", isReadOnly: false, key: "k" }], migration: { client: "h2", epoch: 4 } };

test.each([
  [{}, "h1", "h2"],
  [{ epoch: 5 }, "h1", ""],
  [{ attachments: [] }, "", ""],
  [{ attachments: [{ client: "h1", isReadOnly: true, key: "k" }] }, "", ""],
])("a record names its writer, and the target of a migration that still holds: %j", (fields, writer, movingTo) => {
  expect(parseVolumeRecord(JSON.stringify({ ...moving, ...fields }))).toMatchObject({ writer, movingTo });
});

test("a record with any field is read or rejected", () => {
  fc.assert(
    fc.property(
      fc.constantFrom(...Object.keys(record), "attachments", "migration", "epoch"),
      fc.jsonValue(),
      fc.string(),
      (name, value, text) => {
        expect(parseVolumeRecord(text)).toBeNull();
        expect(Number.isSafeInteger(parseVolumeRecord(JSON.stringify({ ...moving, [name]: value }))?.sizeBytes ?? 0)).toBe(true);
      },
    ),
  );
});

test("only the newest records of one page are read, and a gateway counts only for its tenant", async () => {
  const read: string[] = [];
  const views = {
    dirent: async (_: number, ino: number, name: string) => ({ ino, kind: name === "image" ? "file" : "directory" }),
    list: async () => ({ isEnd: true, entries: [".locks", "a", "b", "dark"].map((name, ino) => ({ name, ino })) }),
    inode: async (_: number, ino: number) => {
      if (ino === 3) throw new CfsError("UNREACHABLE", "the shard lacks a majority");
      return { uid: 0, allocatedBytes: 512, xattrNames: ["trusted.cfs.record.10", "trusted.cfs.record.9"] };
    },
    xattrText: async (_: number, ino: number, name: string) => (read.push(`${ino} ${name}`), JSON.stringify(record)),
  };
  const owners = ["", "t"].map((id) => ({ id, name: id, root: 7 as never }));
  const gateway = front("g", { tenantId: "t", gateway: { kind: "nbd", address: ":1", serves: ["a", "b"] } });
  expect(await volumeList(views as never, owners, [gateway], { search: "", skipCount: 1, countMax: 3 })).toMatchObject({
    totalCount: 6,
    volumes: [
      { name: "b", usedBytes: 512, snapshotCount: 1, openOn: [] },
      { state: "unknown" },
      { name: "a", tenant: "t", openOn: ["g (:1)"] },
    ],
  });
  expect(read).toEqual(["2 trusted.cfs.record.10", "1 trusted.cfs.record.10"]);
});
