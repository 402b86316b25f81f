/** The notices of several servers in one process, through restarts and broken networks. */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import type { Reason } from "@cfs/api";
import { silentLogger, systemRandom } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { lookMs } from "@cfs/notices";
import { hookTarget, Inbox } from "@cfs/notices/testing";
import { plainText } from "@cfs/storage";
import { expect, onTestFinished, test } from "vitest";
import { domainReasons, withCauses } from "../admin/causes.ts";
import { collectorReasons } from "../admin/disk-health.ts";
import { driveReasons } from "../admin/health.ts";
import { noMajority } from "../admin/own-health.ts";
import { reason } from "../admin/reasons.ts";
import type { Scene } from "../admin/reasons.ts";
import { NodeNotices } from "./node-notices.ts";
import { writeBlankTargets } from "./notice-files.ts";
import { senderOf } from "./verdict-view.ts";

const context = { signal: new AbortController().signal, peer: "", isForwarded: false, identity: null };
const numbers = (count: number): number[] => Array.from({ length: count }, (_, at) => at + 1);
const failed = { driveId: "d1", node: 1, path: "/d", state: "DRIVE_FAILED", reason: "" } as const;
const [degraded, lost] = [reason("data-degraded", "data lack fragments"), driveReasons([failed])];

const mayFail = { drives: 0, servers: 0, domains: 0, domainLabel: "", text: "no drive" };
const margins = { hosts: new Map(numbers(3).map((node) => [node, `n${node}`])), mayFail };

class Bed {
  readonly base = mkdtempSync(`${tmpdir()}/cfs-notices-`);
  readonly inbox = new Inbox();
  /** No timer fires: the test makes each look. */
  readonly clock = Object.assign(new ManualClock(), { after: () => () => undefined });
  readonly nodes = new Map<number, NodeNotices>();
  readonly voters: number[];
  /** Those that reach each other. The first of a majority coordinates. */
  parts: number[][];
  drives: Scene["drives"] = [];
  reasons: Reason[] = [];
  callCount = 0;

  constructor(count: number) {
    onTestFinished(() => rmSync(this.base, { recursive: true }));
    this.voters = numbers(count);
    this.parts = [this.voters];
    for (const node of this.voters) {
      mkdirSync(`${this.base}/drive${node}`);
      writeFileSync(`${this.base}/drive${node}/identity.json`, "id");
      this.start(node);
    }
  }

  node(number: number): NodeNotices {
    return this.nodes.get(number) as NodeNotices;
  }

  /** As after a kill. */
  start(self: number, file: string | null = null): void {
    const { voters, clock, base } = this;
    const part = (): number[] => this.parts.find((one) => one.includes(self)) ?? [];
    const leader = (): number => (2 * part().length > voters.length ? (part()[0] as number) : 0);
    const notices = new NodeNotices({
      self,
      clock,
      logger: silentLogger,
      random: systemRandom(),
      keys: plainText,
      send: this.inbox.send,
      drives: () => [{ path: `${base}/drive${self}`, driveId: "id" }],
      secretPlace: { home: `${base}/home${self}`, clusterId: "c", file },
      neighbourhood: () => ({ leader: leader(), voters, nodes: voters, isUp: (node) => part().includes(node) }),
      sight: () =>
        leader() === self
          ? { ...margins, reasons: this.reasons, isCurrent: true, scene: { servers: [], drives: this.drives, drains: [], mounts: [] } }
          : null,
      ownReasons: () => [noMajority("too few")],
      call: (node, request) => {
        this.callCount++;
        return this.node(node).exchange(request);
      },
    });
    this.nodes.set(self, notices);
    notices.start();
  }

  async add(): Promise<this> {
    await this.node(1).calls.noticeAdd(hookTarget("ops", "json", { dashboard: "https://cfs.test/dashboard/" }), context);
    return this;
  }

  async see(seconds: number, ...reasons: Reason[]): Promise<string[]> {
    const facts = { servers: numbers(40).map((number) => ({ number, isUp: false, domains: ["rack=a"] })), drives: this.drives, voters: [] };
    this.reasons = withCauses([...reasons, ...domainReasons(reasons, facts)], facts);
    for (let ms = 0; ms < seconds * 1000; ms += lookMs) {
      this.clock.advance(lookMs);
      for (const node of this.parts.flat())
        await this.node(node)
          .look()
          .then(() => this.node(node).notifier.whenIdle());
    }
    return this.inbox.take();
  }
}

test("a drive gives two messages, through a fail-over, restarts, the loss of its server and its rebuild", async () => {
  const bed = new Bed(3);
  expect([await bed.see(60, ...lost), bed.callCount]).toEqual([[], 0]);
  await bed.add();
  bed.parts = [[1, 2]];
  expect(await bed.see(60, ...lost, degraded)).toEqual([expect.stringMatching(/^warning: drive d1 .* is failed/)]);
  expect(bed.inbox.messages[0]?.text).toContain(
    "next: cfs admin drive replace d1 NEWDIR\n  dashboard: https://cfs.test/dashboard/servers?drive=d1",
  );
  bed.parts = [[3, 2]];
  for (const node of [2, 3]) bed.start(node);
  expect(await bed.see(60, ...lost, degraded)).toEqual([]);
  const { callCount } = bed;
  bed.drives = [failed];
  expect(await bed.see(60)).toEqual([]);
  bed.drives = [];
  expect([await bed.see(400, degraded), bed.callCount]).toEqual([[], callCount]);
  expect(await bed.see(60)).toEqual(["all is well"]);
  bed.parts = [[1, 2, 3]];
  bed.start(1);
  expect(await bed.see(60)).toEqual([]);
});

test("a notice leads with the host, the files and what may fail", async () => {
  const bed = await new Bed(1).add();
  bed.drives = [{ ...failed, node: 2 }];
  await bed.see(60, ...lost, degraded);
  await bed.see(60, ...lost, reason("data-unreadable", "1 MiB of file data cannot be read"));
  await bed.see(60, ...lost, { ...degraded, code: "key-locked" }, { ...degraded, code: "disk-shared", level: "note" });
  expect(bed.inbox.messages.at(-1)?.text).toMatch(/Files: some files may not be readable\nMay fail now: no drive, but drives share a disk/);
  const [first, second] = bed.inbox.messages;
  expect(first?.title).toContain("warning: n2 | all files are readable | may fail now: no drive | drive d1");
  expect(first?.text).toMatch(/^Host: n2\nFiles: all files are readable\nMay fail now: no drive; the next failure/);
  expect(second?.title).toMatch(/critical: .*some files cannot be read \|/);
});

test("the next coordinator sends what the last one could not", async () => {
  const bed = await new Bed(3).add();
  bed.inbox.down.add("ops");
  await bed.see(60, ...lost);
  expect(bed.node(2).reasons).toMatchObject([{ level: "warning", text: "notices do not reach ops: it is down" }]);
  bed.inbox.down.clear();
  bed.parts = [[2, 3]];
  expect([await bed.see(20, ...lost), bed.node(2).reasons]).toEqual([[expect.stringContaining("is failed")], []]);
});

test("a rack of 40 servers gives two messages, and a maintenance none", async () => {
  const bed = await new Bed(1).add();
  const down = numbers(40).map((subject) => reason("server-down", "is down", { subject }));
  expect(await bed.see(400, reason("server-maintenance", "planned", { subject: 2 }), degraded)).toEqual([]);
  expect(await bed.see(60, ...down, degraded)).toEqual(["warning: rack a is down, with its 40 servers"]);
  for (const back of [10, 20, 30]) expect(await bed.see(30, ...down.slice(back), degraded)).toEqual([]);
  expect(await bed.see(60)).toEqual(["all is well"]);
});

test("the stopped collectors of 40 servers give two messages", async () => {
  const bed = await new Bed(1).add();
  const records = numbers(41).map((node) => ({ node, version: 1, host: `n${node}`, drives: [], collector: "stopped" as const }));
  const members = records.slice(1);
  expect(await bed.see(60, ...collectorReasons(records, members))).toEqual([expect.stringMatching(/^warning: nothing has read/)]);
  expect(bed.inbox.messages[0]?.text).toMatch(/servers 2 \(n2\), .* and 35 more[^]*cfs disks ignore\n {2}next: systemctl status/);
  expect(await bed.see(60, ...collectorReasons(records.slice(30), members))).toEqual([]);
  const off = records.map((one) => ({ ...one, collector: "off" as const }));
  expect(await bed.see(60, ...collectorReasons(off, members))).toEqual(["all is well"]);
});

test("one server of a minority sends, also after its restart, and the majority reports the end", async () => {
  const bed = await new Bed(5).add();
  bed.parts = [[4, 5]];
  for (const node of [4, 5]) bed.start(node);
  expect(await bed.see(60)).toEqual(["critical: server 4 cannot serve: too few"]);
  bed.parts = [[5]];
  bed.start(5);
  expect(await bed.see(60)).toEqual([]);
  bed.parts = [bed.voters];
  expect(await bed.see(60)).toEqual(["all is well"]);
});

test("of 200 servers that are each alone, only the voters send", () => {
  const around = { leader: 0, voters: numbers(5), nodes: numbers(200) };
  expect(around.nodes.flatMap((self) => senderOf({ ...around, isUp: (node) => node === self }) ?? [])).toEqual(around.voters);
  expect(senderOf({ ...around, isUp: (node) => node > 100 })).toBe(101);
});

test("a drive has no secret, and a server without its key gets the secrets from another one", async () => {
  const bed = await new Bed(3).add();
  expect(readFileSync(`${bed.base}/drive2/notices.json`, "utf8")).not.toContain("hidden");
  rmSync(`${bed.base}/home2`, { recursive: true });
  bed.start(2);
  await expect(bed.node(2).calls.noticeTest({ name: "ops" }, context)).rejects.toThrow("is lost");
  await bed.see(5);
  bed.start(2);
  expect(await bed.node(2).calls.noticeTest({ name: "ops" }, context)).toMatchObject({ targets: [{ error: "" }] });
  await expect(bed.node(2).exchange({ node: 9, book: "" })).rejects.toThrow("only another server");
});

test("a pod needs only the newest secret of the authority", async () => {
  const bed = new Bed(1);
  const file = `${bed.base}/secret`;
  writeFileSync(file, "the old secret");
  bed.start(1, file);
  await bed.add();
  writeFileSync(file, "the new secret");
  await bed.see(5);
  rmSync(`${bed.base}/home1`, { recursive: true, force: true });
  bed.start(1, file);
  expect(await bed.see(60, ...lost)).toHaveLength(1);
});

test("a drive that takes no write stops no message, and gets the book later", async () => {
  const bed = new Bed(1);
  const obstacle = `${bed.base}/drive1/notices.json.tmp`;
  mkdirSync(obstacle);
  await expect(bed.add()).rejects.toThrow("has not stored it");
  expect(await bed.see(60, ...lost)).toHaveLength(1);
  rmSync(obstacle, { recursive: true });
  await bed.see(30, ...lost);
  bed.start(1);
  expect(await bed.see(60)).toEqual(["all is well"]);
});

test("the targets of a lost cluster get nothing, and are one warning until each is added or removed", async () => {
  const bed = new Bed(2);
  const outlines = Object.entries({ alive: "heartbeat", ops: "json" }).map(([name, kind]) => ({ name, kind, address: "there" }));
  await writeBlankTargets([{ path: `${bed.base}/drive1` }], plainText, outlines);
  bed.start(1);
  await bed.see(400, ...lost);
  expect([bed.node(1).notifier.counts, bed.node(1).notifier.book.troubles.rows]).toEqual([{ sent: 0, failed: 0 }, []]);
  expect(bed.node(2).reasons.map(({ text }) => text)).toEqual([expect.stringMatching(/get no notices: alive, ops$/)]);
  await expect(bed.node(1).calls.noticeTest({ name: "ops" }, context)).rejects.toThrow("a restore brings back neither");
  await bed.add();
  expect(await bed.see(240, ...bed.node(1).reasons)).toEqual([]);
  expect(await bed.see(120, ...bed.node(1).reasons)).toEqual([expect.stringMatching(/^warning: since the restore .*: alive$/)]);
  await bed.node(1).calls.noticeRemove({ name: "alive" }, context);
  bed.start(2);
  expect([await bed.see(60), bed.node(2).reasons]).toEqual([["all is well"], []]);
});
