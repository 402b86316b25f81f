import type { Disk, LockedKey } from "@cfs/api";
import { expect, test } from "vitest";
import { type HealthFacts, judgeHealth } from "./health.ts";
import { lockedKeyReasons, lockedKeysMax } from "./key-health.ts";
import { reason } from "./reasons.ts";

const servers = [1, 2, 3].map((number) => ({ number, address: `n${number}:9400`, isUp: true, graceLeftMs: null, isGivenUp: false }));
const risks = { unreadableBytes: 0, degradedBytes: 0, nodeRiskBytes: 0, domainRiskBytes: 0, exposedLogBytes: 0 };
const protection = { isCurrent: true, drives: 2, nodes: 1, domains: 1, domainLabel: "rack", ...risks };

const well: HealthFacts = {
  drives: [{ driveId: "aaaaaaaaaa", path: "/d1", node: 1, state: "DRIVE_ONLINE", reason: "" }],
  servers,
  protection,
  reports: [],
  lagging: [],
  issuerCount: 1,
  healing: null,
  drains: [],
  voters: [1, 2, 3],
  spareVoters: { nodes: 1, domains: 1 },
  isShortOfSpace: false,
  detours: [],
  layout: { k: 4, m: 2 },
  repairQueued: 0,
  reencodeWaiting: 0,
  unplacedFragments: 0,
  repairProblems: [],
  damage: [],
  stateCopies: 3,
  stateCopiesWanted: 3,
  availableBytes: 1000,
  rooms: [{ path: "/d1", freeBytes: 20 << 20, reserveBytes: 30 << 20, hasBallast: true }],
  emptyBytes: 2_000,
  fileSpace: { usedBytes: 9_000, availableBytes: 1_000 },
  slowIo: [{ node: 1, text: "" }],
  silentMs: null,
  fatal: null,
};

test("a node where all is well says nothing", () => {
  expect(judgeHealth(well)).toEqual({ level: "ok", reasons: [], warnings: [], notes: [] });
});

test("segments that are coded again are a note: nothing has to be done", () => {
  const { level, notes } = judgeHealth({ ...well, reencodeWaiting: 12 });
  expect(level).toBe("ok");
  expect(notes).toEqual(["12 pieces of file data wait to be re-encoded to full redundancy"]);
});

test("the notes after a restart do not push that of plain data off the short status", () => {
  const passing = { layout: { k: 2, m: 1 }, isShortOfSpace: true, drives: well.drives.map((drive) => ({ ...drive, isSlow: true })) };
  const { notes } = judgeHealth({ ...well, ...passing, encryption: [{ state: "converting", keyIds: ["a"] }] });
  expect(notes).toHaveLength(4);
  expect(notes[0]).toContain("plain data is left");
});

test("fragments without a drive need no new drive while a server is only down", () => {
  const noPlace = (facts: Partial<HealthFacts>) =>
    judgeHealth({ ...well, unplacedFragments: 1, ...facts }).reasons.find(({ code }) => code === "no-place");
  const down = servers.map((server) => ({ ...server, isUp: server.number !== 3 }));
  const text = "1 piece of file data waits for a drive while server 3 is down";
  expect(noPlace({ servers: down })).toMatchObject({ text, advice: "start it", command: "cfs admin node list" });
  const add = { command: "cfs admin drive add DIR --node NUMBER" };
  expect(noPlace({ servers: down.map((server) => ({ ...server, isGivenUp: !server.isUp })) })).toMatchObject(add);
  expect(noPlace({ servers: down, drives: well.drives.map((drive) => ({ ...drive, state: "DRIVE_FAILED" })) })).toMatchObject(add);
});

test("a lost drive is kept while a repair fails without it", () => {
  const drives = well.drives.map((drive, at) => (at === 0 ? { ...drive, state: "DRIVE_FAILED" as const } : drive));
  const adviceWith = (repairProblems: string[]) =>
    judgeHealth({ ...well, drives, repairProblems }).reasons.find(({ code }) => code === "drive-lost")?.advice;
  expect(adviceWith([])).toContain("replace it");
  expect(adviceWith(["file data could not be repaired"])).toMatch(/^keep this disk(?!.*replace)/);
});

test("nobody is told to evict the replicator", () => {
  const silentMounts = ["/mnt", "replication with other sites"].map((mountpoint) => ({ clientId: "806d6afa", host: "vm", mountpoint }));
  expect(judgeHealth({ ...well, silentMounts }).notes.map((note) => note.includes("client evict"))).toEqual([true, false]);
});

test("one piece of data is singular", () => {
  expect(judgeHealth({ ...well, unplacedFragments: 1, reencodeWaiting: 1 }).reasons.map(({ text }) => text)).toEqual([
    "1 piece of file data has to be rebuilt or moved, and no drive can take it",
    "1 piece of file data waits to be re-encoded to full redundancy",
  ]);
});

test("full drives point to the snapshots that hold space, and a failing schedule warns", () => {
  expect(judgeHealth({ ...well, availableBytes: 0, heldBytes: 3 << 20 }).warnings[0]).toMatch(/are full.*only snapshots hold about 3.*MiB/);
  expect(judgeHealth({ ...well, emptyBytes: 10_000, heldBytes: 3 << 20 }).warnings[0]).toMatch(/% full; only snapshots hold/);
  expect(judgeHealth({ ...well, availableBytes: 0 }).warnings[0]).not.toContain("snapshot");
  expect(judgeHealth({ ...well, scheduleWarnings: ["it fails"] })).toMatchObject({ level: "warning", warnings: ["it fails"] });
});

test.each([
  ["0.3.0", 1, "ok", "mixed-releases"],
  ["0.3.0", 25, "warning", "upgrade-unfinished"],
  ["0.2.0", 25, "ok", "mixed-releases"],
])("mixed releases under a coordinator of %s that is up for %i h", (version, hours, level, code) => {
  const mixed = servers.map((one) => ({ ...one, version: one.number === 3 ? "0.2.0" : "0.3.0" }));
  expect(judgeHealth({ ...well, servers: mixed, coordinator: { version, uptimeMs: hours * 3_600_000 } })).toMatchObject({
    level,
    reasons: [{ code, text: expect.stringContaining("server 3 runs cfs 0.2.0") as string }],
  });
});

test("an overloaded server is a warning", () => {
  const overloads = [0, 14_000].map((blockedMs, at) => ({ node: at + 1, blockedMs }));
  expect(judgeHealth({ ...well, overloads })).toMatchObject({ level: "warning", reasons: [{ code: "server-overloaded", subject: "2" }] });
});

test("a server that is down is named, with what the next loss would mean", () => {
  const down = servers.map((one) => (one.number === 2 ? { ...one, isUp: false, graceLeftMs: 90_000 } : one));
  const { level, warnings } = judgeHealth({ ...well, servers: down, spareVoters: { nodes: 0, domains: 0 } });
  expect([level, warnings[0], warnings[1]]).toEqual([
    "warning",
    "server 2 (n2:9400) is down; in 1 min 30 s the others begin to rebuild its data; if it has lost its drives or was replaced, give it up: cfs admin node remove 2; else start it again",
    "if another server is lost, everything may have to wait",
  ]);
});

test.each<[string, Partial<HealthFacts>, "warning" | "critical", RegExp]>([
  [
    "a failed drive",
    { drives: [{ driveId: "bbbbbbbbbb", path: "/d2", node: 1, state: "DRIVE_FAILED", reason: "it hangs" }] },
    "warning",
    /^drive bbbbbbbb \(\/d2\) is failed: it hangs; it is used again when it is back.*replace it: cfs admin drive replace bbbbbbbb/,
  ],
  [
    "a missing drive without a path",
    { drives: [{ driveId: "bbbbbbbbbb", path: "", node: 1, state: "DRIVE_MISSING", reason: "" }] },
    "warning",
    /^drive bbbbbbbb is missing; bring it back: cfs admin drive add DIR --node NUMBER, or replace it/,
  ],
  ["a voter that lags", { lagging: [2] }, "warning", /^server 2 is behind/],
  [
    "a voter that catches up",
    { lagging: [2], catchingUp: [{ node: 2, doneBytes: 1, remainingBytes: 9, totalBytes: 10, bytesPerSecond: 1, remainingMs: 9_000 }] },
    "warning",
    /it has got 1 B of 10 B at 1 B.s, about 9 s left/,
  ],
  ["a locked authority", { issuerCount: 0 }, "warning", /^no server can issue certificates/],
  ["one voter", { voters: [1] }, "warning", /^losing server 1 would lose the file system/],
  ["data in one log", { protection: { ...protection, exposedLogBytes: 4096 } }, "warning", /4.00 KiB in the journal lack copies/],
  ["data in one rack", { protection: { ...protection, domainRiskBytes: 1 } }, "warning", /^losing one rack would lose data/],
  [
    "figures that are old",
    { protection: { ...protection, isCurrent: false } },
    "warning",
    /cluster has started or changed, and has not checked yet/,
  ],
  ["data that may be lost", { protection: { ...protection, doubtfulBytes: 1 } }, "critical", /may not be readable/],
  ["data that cannot be read", { protection: { ...protection, unreadableBytes: 1 } }, "critical", /cannot be read/],
  ["one drive only", { layout: { k: 1, m: 0 } }, "warning", /one drive holds all data, without redundancy/],
  ["drives that are all silent", { silentMs: 12_400 }, "critical", /^no drive has answered for 12 s: everything waits/],
  ["no drive", { layout: null }, "critical", /no drive is healthy/],
  ["full drives", { availableBytes: 0 }, "critical", /writes return ENOSPC/],
  ["a rest that no write fits", { availableBytes: 30_000, emptyBytes: 2 ** 30 }, "critical", /writes return ENOSPC/],
  [
    "a drive that others filled",
    { rooms: [{ path: "/d3", freeBytes: 3 << 20, reserveBytes: 30 << 20, hasBallast: false }] },
    "critical",
    /^\/d3 has 3 MiB free, and cfs needs 30 MiB there/,
  ],
  [
    "a state that contradicts itself",
    { damage: ["chunk 1 of segment 2 …"] },
    "critical",
    /^records of the state contradict each other.*cfs fsck --repair/,
  ],
  ["nearly full drives", { emptyBytes: 10_000 }, "warning", /90 % full/],
  ["fragments to repair", { repairQueued: 7 }, "warning", /7 pieces of file data wait for repair/],
  ["fragments without a drive", { unplacedFragments: 3 }, "warning", /3 pieces of file data have to be rebuilt/],
  ["a problem of repair", { repairProblems: ["fragment 1 of segment 2 is lost"] }, "critical", /fragment 1 of segment 2 is lost/],
  ["too few copies of the state", { stateCopies: 1 }, "warning", /the state has 1 of 3 copies/],
  ["a node that stopped", { fatal: "the journal broke" }, "critical", /this server has stopped: the journal broke/],
])("%s", (_name, facts, level, pattern) => {
  const health = judgeHealth({ ...well, ...facts });
  expect(health.level).toBe(level);
  expect(health.warnings.join("\n")).toMatch(pattern);
});

test("critical comes first, and many problems are counted", () => {
  const repairProblems = Array.from({ length: 9 }, (_, index) => `problem ${index}`);
  const { warnings } = judgeHealth({ ...well, repairProblems, repairQueued: 1 });
  expect(warnings).toEqual([
    ...repairProblems.slice(0, 5),
    "4 more pieces of file data could not be repaired",
    "1 piece of file data waits for repair; this ends by itself",
  ]);
});

test("what is by design is a note, and the node is well", () => {
  const health = judgeHealth({
    ...well,
    layout: { k: 2, m: 1 },
    slowIo: [{ node: 1, text: "no io_uring" }],
    drives: [{ driveId: "cccccccccc", path: "/d3", node: 1, state: "DRIVE_DRAINING", reason: "" }],
  });
  expect(health).toMatchObject({ level: "ok", warnings: [] });
  expect(health.notes).toHaveLength(3);
});

test("mounts that need a relay are a note for each server, and the cluster stays healthy", () => {
  const detours = [1, 2, 3, 4, 4, 5].map((host) => ({ from: `10.0.0.${host}`, certificate: "", toNode: 3, relayNode: 1, tunnels: 1 }));
  expect(judgeHealth({ ...well, detours })).toMatchObject({
    level: "ok",
    notes: [expect.stringMatching(/^mounts on 10.0.0.1, 10.0.0.2, 10.0.0.3 and 2 more reach server 3 \(n3:9400\) only through another/)],
  });
});

test("notes name every server without io_uring or drive threads, one note for each cause", () => {
  const slowIo = ["no io_uring", "", "no drive threads", "no io_uring"].map((text, at) => ({ node: at + 1, text }));
  expect(judgeHealth({ ...well, slowIo })).toMatchObject({
    level: "ok",
    notes: ["servers 1, 4 have no io_uring", "server 3 has no drive threads"],
  });
});

function onDisk(serial: string, health: object, drive: Partial<HealthFacts["drives"][number]> = {}): HealthFacts["drives"][number] {
  const disks = [{ model: "M", serial, goneMs: 0, health: { failure: "", ...health } } as Disk];
  return { driveId: serial, path: "/d", node: 1, state: "DRIVE_ONLINE", reason: "", disks, ...drive };
}

test("each reason about a drive names its disk, and one fault is one cause", () => {
  const drives = [
    onDisk("A", { failure: "bad" }, { state: "DRIVE_FAILED" }),
    onDisk("B", { failure: "bad" }, { state: "DRIVE_DRAINING" }),
    onDisk("C", { isHot: true, wearPercent: 89 }, { isFull: true, isSlow: true }),
    onDisk("D", { isHot: true, wearPercent: 90 }),
  ];
  const { reasons } = judgeHealth({ ...well, drives, leftDrives: [onDisk("E", { failure: "bad" }), onDisk("F", {})] });
  const named = reasons.map(
    ({ code, text, isConsequence }) => `${isConsequence ? "-" : ""}${code.slice(6)}:${/disk M, serial (.)\)$/.exec(text)?.[1]}`,
  );
  expect(named.join(" ")).toBe("lost:A -failing:A failing:B hot:C -hot:D full:C retired:E worn:D -draining:B slow:C");
});

test("stuck work warns on any server, and stands beneath another warning only if its error points there", () => {
  const wait = { name: "packer", task: "", waitedMs: 60_000, isStuck: true, error: "NO_SPACE: no inode" };
  const causesOf = (facts: Partial<HealthFacts>): unknown[] =>
    judgeHealth({ ...well, ...facts }).reasons.flatMap(({ code, subject, cause }) => (code === "worker-stuck" ? [[subject, cause]] : []));
  expect(judgeHealth({ ...well, workWaits: [{ ...wait, node: 2, isStuck: false }] }).level).toBe("ok");
  expect(judgeHealth({ ...well, workWaits: [{ ...wait, node: 2 }] }).warnings).toEqual([
    "the worker packer of server 2 is stuck for 1 min 00 s: NO_SPACE: no inode; remove that cause, and it goes on by itself; see: cfs admin workers",
  ]);
  expect(causesOf({ workWaits: [3, 2].map((node) => ({ ...wait, node })) })).toEqual([
    ["packer of server 2", "worker-stuck packer of server 2"],
    ["packer of server 3", "worker-stuck packer of server 2"],
  ]);
  const workWaits = [wait, { ...wait, name: "reclaimer", error: "IO: no punch" }].map((one) => ({ ...one, node: 1 }));
  expect(causesOf({ workWaits, availableBytes: 0 })).toEqual([
    ["packer of server 1", "space-full"],
    ["reclaimer of server 1", ""],
  ]);
});

test.each<[string, Partial<HealthFacts>]>([
  ["unreadable", { protection: { ...protection, unreadableBytes: 1 } }],
  ["doubtful", { protection: { ...protection, doubtfulBytes: 1 } }],
  ["in shards without a majority", { darkReasons: [reason("shards-dark", "programs wait")] }],
])("while files are %s, no advice gives up a disk or a server", (_name, facts) => {
  const drives = [
    onDisk("A", { failure: "bad" }, { state: "DRIVE_FAILED", reason: "/d has no identity.json: it is gone" }),
    onDisk("B", {}, { state: "DRIVE_MISSING", path: "" }),
    onDisk("C", { failure: "bad" }, { state: "DRIVE_AWAY", node: 3 }),
    onDisk("D", { failure: "bad" }, { state: "DRIVE_SUSPECT" }),
  ];
  const down = servers.map((one) => ({ ...one, isUp: one.number === 1, address: one.number === 2 ? "n1:9400" : one.address }));
  const { reasons, warnings } = judgeHealth({ ...well, ...facts, drives, servers: down, layout: { k: 1, m: 0 }, unplacedFragments: 9 });
  const giving = reasons.filter(({ advice, command }) => /replace|remove|pull|give/.test(advice + command));
  // A replacement of a drive that works moves its data first.
  expect(giving.map(({ subject, advice }) => `${subject}: ${advice.slice(0, 14)}`)).toEqual(["D: keep this disk", "D: keep this disk"]);
  expect(warnings.join("\n")).not.toMatch(/holds all data|fragment|identity/);
  expect(reasons.find(({ code }) => code === "drive-lost")?.command).toBe("cfs admin drive locate A");
});

test("drives that share a file system or a disk are a note, which says whether its failure is survived", () => {
  type Place = Partial<HealthFacts["drives"][number]>;
  const on = (kernelId: string, ...devices: string[]): Place => ({
    disks: devices.map((device) => ({ device, kernelId, model: "", serial: "", goneMs: 0, health: null }) as Disk),
  });
  const notesOf = (places: Place[], facts: Partial<HealthFacts> = {}): string[] => {
    const drives = places.map((place, at) => ({ ...onDisk(`${at}`, {}), path: `/${at}`, host: "h", disks: [], ...place }));
    return judgeHealth({ ...well, ...facts, drives }).reasons.flatMap(({ code, text }) => (code === "disk-shared" ? text : []));
  };
  const [same, sda] = [{ fileSystem: 7 }, on("X", "/dev/sda")];
  expect(notesOf([same, same, same], { servers: servers.slice(0, 1) })).toEqual([
    "3 drives share a disk, so its failure can lose files: /0, /1, /2",
  ]);
  expect(notesOf([same, same, same])).toEqual(["3 drives of server 1 share a disk, so they would fail together: /0, /1, /2"]);
  expect(
    notesOf([
      { ...same, ...sda },
      { ...same, ...sda },
      { ...sda, node: 2 },
    ]),
  ).toEqual(["3 drives of host h share a disk, so its failure can lose files: /0, /1, /2"]);
  expect(notesOf([on("", "/dev/sda", "/dev/sdb"), on("", "/dev/sdb"), on("", "/dev/sdc")])).toEqual([expect.stringMatching(/: \/0, \/1$/)]);
  expect(notesOf([same, { ...same, node: 2 }, { ...same, state: "DRIVE_FAILED" }])).toEqual([]);
  expect(notesOf([on("", "/dev/vda"), { ...on("", "/dev/vda"), node: 2 }, sda, { ...sda, node: 3, host: "other" }])).toEqual([]);
});

test("a key is a warning only if no server opens it", () => {
  const key = (name: string): LockedKey => ({ kind: "named", name, tenant: "" });
  const subjectsOf = (...lists: LockedKey[][]): string[] => lockedKeyReasons(lists, "c").map(({ subject }) => subject);
  expect(subjectsOf([key("a"), key("b")], [key("b")])).toEqual(["the key b"]);
  expect(subjectsOf([key("a")], [])).toEqual([]);
  const cut = Array.from({ length: lockedKeysMax }, (_, at) => key(`m${at}`));
  expect(subjectsOf(cut, [key("a"), key("z")])).toEqual(["the key z"]);
  expect(lockedKeyReasons([[{ ...key("a"), tenant: "t" }]], "c")[0]?.command).toBe("cfs admin kms import a --tenant t --key-file FILE");
});
