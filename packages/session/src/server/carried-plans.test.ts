/** Which files of an answer get a plan. */
import { CfsError, inodeNumber, rootInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { applyCommand, KvState, MemoryKv } from "@cfs/namespace";
import type { Inode } from "@cfs/namespace";
import { expect, test, vi } from "vitest";
import { decodePlannedFiles } from "../format/plan-format.ts";
import { encodeDirectoryReply, encodeInodeReply, encodeNameReply } from "../format/reply-format.ts";
import type { Request } from "../format/session-format.ts";
import { CarriedPlans } from "./carried-plans.ts";
import type { PlannedLink } from "./carried-plans.ts";
import type { FilePlanner } from "./ports.ts";

const [open, secret, large, inline] = [2, 3, 4, 5].map((count) => inodeNumber(count, 0)) as [
  InodeNumber,
  InodeNumber,
  InodeNumber,
  InodeNumber,
];
const elsewhere = inodeNumber(6, 1);
const flags = { withInline: false, lease: "read", withPlans: true } as const;
const listing: Request = { kind: "directory", parent: rootInode, cookie: 0, limit: 10, ...flags };

function bed(link: Partial<PlannedLink> = {}) {
  const [state, clock] = [new KvState(new MemoryKv()), new ManualClock()];
  const format = { type: "format", clusterId: "", shard: 0, shardCount: 2, drives: [], uid: 0, gid: 0, time: { sec: 1, nsec: 0 } } as const;
  applyCommand(state, format, { clientId: null, payloadIndex: null, areNumbersJudged: true });
  const planner = {
    plan: () => [],
    planFiles: vi.fn<FilePlanner["planFiles"]>((inos) => inos.map((ino) => ({ ino, pieces: [{ kind: "server", lengthBytes: 1 }] }))),
    loadChecksums: vi.fn<FilePlanner["loadChecksums"]>(() => new Promise(() => undefined)),
  };
  const allowed = (request: Request): Request | CfsError =>
    "ino" in request && request.ino === secret ? new CfsError("ACCESS_DENIED", "only root may read it") : request;
  const shards = { list: [{ state }, { state: new KvState(new MemoryKv()) }] };
  const plans = new CarriedPlans({ shards, planner, clock }, { rules: { allowed, isRestricted: true }, mayPlan: () => true, ...link });
  const inodeOf = (ino: InodeNumber): Inode => ({
    ...(state.inode(rootInode) as Inode),
    ...{ ino, kind: "file", hasExtents: ino !== inline, sizeBytes: ino === large ? 3 << 20 : 100_000 },
  });
  const entryOf = (ino: InodeNumber) => ({ dirent: { name: "f" as Name, cookie: 1, ino, kind: "file" }, inode: inodeOf(ino) }) as const;
  const page = encodeDirectoryReply([open, secret, large, inline, elsewhere].map(entryOf), true, false);
  /** For each file of the payload: whether its plan has pieces. */
  const planned = (request: Request, body = page) => {
    const payload = plans.payloadFor(request, body);
    return payload && Object.fromEntries(decodePlannedFiles(payload).map(({ ino, pieces }) => [ino, pieces.length > 0]));
  };
  return { plans, planner, clock, planned, inodeOf, entryOf };
}

test("only small files of the shard that the client may read, and only if it asks", () => {
  const { planned, planner, inodeOf, entryOf } = bed();
  expect(planned(listing)).toEqual({ [open]: true, [secret]: false, [elsewhere]: false });
  expect(planner.planFiles).toHaveBeenLastCalledWith([open], true, undefined);
  expect(planned({ kind: "directory", parent: rootInode, cookie: 0, limit: 10, withInline: false, lease: "read" })).toBeNull();
  const name: Request = { kind: "dirent", parent: rootInode, name: "f" as Name, mayShare: true, ...flags };
  expect(planned(name, encodeNameReply("f" as Name, { leaseNumber: 1, found: entryOf(open) }, false))).toEqual({ [open]: true });
  const view: Request = { kind: "view", cut: 7, request: { kind: "inode", ino: open, ...flags } };
  expect(planned(view, encodeInodeReply(inodeOf(open), false))).toEqual({ [open]: true });
  expect(planner.planFiles).toHaveBeenLastCalledWith([open], true, 7);
});

test("a client with a rate limit gets empty plans, and waits for nothing", () => {
  const { planned, plans } = bed({ mayPlan: () => false });
  expect([planned(listing), plans.load(listing, null)]).toEqual([{ [open]: false, [secret]: false, [elsewhere]: false }, null]);
});

test("a drive that does not give its checksums holds no lookup up for long", async () => {
  const { plans, planner, clock } = bed();
  const loading = plans.load({ kind: "inode", ino: open, ...flags }, null);
  await vi.waitUntil(() => planner.loadChecksums.mock.calls.length > 0);
  clock.advance(1_000);
  await expect(loading).resolves.toBeUndefined();
});
