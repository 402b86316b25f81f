/**
 * The admin calls about other sites, on the coordinator. Those that only change the book work
 * also while the replicator fails.
 */
import { basename, dirname } from "node:path";
import type { SiteAddRequest, SiteIdPair, SiteSetRequest, SiteStatusReply, SiteTokenRequest, SiteVerifyReply } from "@cfs/api";
import type { ServingCalls } from "@cfs/cluster";
import { CfsError, oneOf, parseAddress, pause, Serial, shownText, UsageError, waitAtMost } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { shownName } from "@cfs/engine";
import { live } from "@cfs/namespace";
import { conflictsListedMax, isChangingKeys, roles, shownId } from "@cfs/sites/protocol";
import type { Pair } from "@cfs/sites/protocol";
import type { PairBook } from "./pair-book.ts";
import type { SiteHost } from "./site-host.ts";
import { conflictInfo } from "./site-info.ts";

export interface SiteCallsParts {
  readonly sites: SiteHost;
  readonly pairs: PairBook;
  readonly clock: Clock;
}

type SiteCalls = Pick<ServingCalls, keyof ServingCalls & `site${string}`>;

const bytesPerSecMin = 16 << 10;
const [statusWaitMs, changeWaitMs, leaveWaitMs] = [3_000, 20_000, 100_000];
const progressMs = 500;

function parsed<Value>(parse: (text: string) => Value, text: string): Value {
  try {
    return parse(text);
  } catch (reason) {
    throw reason instanceof UsageError ? new CfsError("INVALID", reason.message) : reason;
  }
}

function mustBeSound({ addresses = [], conduit = "", listen = "", bytesPerSec = 0 }: Partial<SiteSetRequest>): void {
  for (const address of [...addresses, ...[conduit, listen].filter((one) => one !== "")])
    if (parsed(parseAddress, address).port === 0) throw new CfsError("INVALID", `${address} needs another port than 0`);
  if (conduit !== "" && (listen !== "" || addresses.length > 0))
    throw new CfsError("INVALID", "with a conduit, a site needs no address of its own");
  if (bytesPerSec > 0 && bytesPerSec < bytesPerSecMin) throw new CfsError("INVALID", "the limit of a link is at least 16 KiB a second");
}

function mustBeOneToOne(pairs: readonly SiteIdPair[], what: string): void {
  if ((["mine", "theirs"] as const).every((side) => new Set(pairs.map((pair) => pair[side])).size === pairs.length)) return;
  throw new CfsError("INVALID", `a ${what} is mapped twice`, {
    details: { next: "the map holds in both directions, so name each one once" },
  });
}

async function token({ sites, pairs }: SiteCallsParts, request: SiteTokenRequest): ReturnType<SiteCalls["siteToken"]> {
  mustBeSound(request);
  const { root, path } = await pairs.engine.snapshots.directoryNow(request.path);
  await pairs.mustBeShareable(root, path);
  return sites.use(async (calls) => {
    const unused = pairs.all.find((pair) => pair.root === root && pair.invitation !== null);
    await pairs.mustHaveRoomFor(path, unused);
    if (unused !== undefined) await pairs.remove(unused);
    return calls.invite({ ...request, path: shownName(path) }, root);
  });
}

/** Returns the path as it is shown. */
async function add({ sites, pairs }: SiteCallsParts, request: SiteAddRequest): Promise<string> {
  const { snapshots, views } = pairs.engine;
  mustBeSound(request);
  mustBeOneToOne(request.users, "user");
  mustBeOneToOne(request.groups, "group");
  await snapshots.flushMounts();
  const found = await snapshots.directoryNow(request.path).catch((reason: unknown) => {
    if (CfsError.from(reason).code === "NOT_FOUND") return null;
    throw reason;
  });
  const place = found ?? (await snapshots.directoryNow(dirname(request.path)));
  const newName = found === null ? Buffer.from(basename(request.path)).toString("latin1") : null;
  const path = newName === null ? place.path : `${place.path.replace(/\/$/, "")}/${newName}`;
  await pairs.mustHaveRoomFor(path);
  await pairs.mustBeShareable(place.root, path);
  if (found !== null && !request.isMerged && (await views.list(live, found.root, 0, 1)).entries.length > 0) {
    const next = "name an empty or a new directory, or add --merge: files that differ become conflicts then";
    throw new CfsError("NOT_EMPTY", `${shownName(path)} is not empty; nothing was changed`, { details: { next } });
  }
  await sites.use((calls) => calls.join({ ...request, path: shownName(path) }, place.root, newName));
  return shownName(path);
}

function changeOf(pair: Pair, request: SiteSetRequest): Partial<Pair> {
  const { bytesPerSec, role, addresses, conduit, listen } = request;
  mustBeSound(request);
  if (listen !== "" && !pair.isInviter) throw new CfsError("INVALID", "only the site that has made the token listens");
  if (role !== "") mustBePaired(pair);
  return {
    ...(bytesPerSec !== undefined && { bytesPerSec }),
    ...(role !== "" && { role: parsed(oneOf(roles, "a role"), role) }),
    ...(addresses.length > 0 && { addresses, hasFixedAddresses: true, ...(!pair.isInviter && { conduit: "" }) }),
    ...(conduit + listen !== "" && { conduit, listen }),
  };
}

function mustBePaired(pair: Pair): Pair {
  if (pair.invitation === null) return pair;
  const next = "run on the other site: cfs admin site add DIR --token TOKEN";
  throw new CfsError("NOT_FOUND", `no site has used the token of ${pair.path} yet`, { details: { next } });
}

async function* verify({ sites, clock }: SiteCallsParts, { id, path }: Pair): AsyncGenerator<SiteVerifyReply, void, void> {
  const work = { isOver: false };
  const result = sites.use((calls) => calls.verify(id));
  const over = Promise.allSettled([result]).then(() => (work.isOver = true));
  try {
    for (await waitAtMost(clock, progressMs, over); !work.isOver; await waitAtMost(clock, progressMs, over)) {
      const soFar = await sites.use((calls) => calls.verified(id));
      yield { entryCount: 0, bytes: 0, differenceCount: 0, wasInSync: false, ...soFar, differences: [], isDone: false };
    }
    const { differences, ...counts } = await result;
    yield { ...counts, differences: differences.map((one) => ({ ...one, path: path + shownName(one.path) })), isDone: true };
  } finally {
    if (!work.isOver) await sites.use((calls) => calls.stopVerify(id));
  }
}

/** It waits a while for the end. Without the other site, the rotation stays due. */
async function rotate({ pairs, clock }: SiteCallsParts, { id, nextOwn = null }: Pair): Promise<void> {
  if (nextOwn === null) await pairs.change(id, { wantsNewKey: true });
  const untilMs = clock.monotonicMs() + changeWaitMs;
  while (pairs.all.some((pair) => pair.id === id && isChangingKeys(pair)) && clock.monotonicMs() < untilMs) await pause(clock, progressMs);
}

function conflictCalls({ sites, pairs }: SiteCallsParts): Pick<SiteCalls, "siteConflictList" | "siteResolve"> {
  const paired = (path: string): Pair[] => (path === "" ? pairs.all : pairs.at(path)).filter(({ invitation }) => invitation === null);
  return {
    siteConflictList: async ({ path }) => {
      const lists = await Promise.all(
        paired(path).map(async (pair) => ({ pair, ...(await sites.use((calls) => calls.conflicts(pair.id))) })),
      );
      const all = lists.flatMap(({ pair, conflicts }) => conflicts.map((one) => conflictInfo(pair, one)));
      const conflicts = all.sort((one, other) => one.timeMs - other.timeMs).slice(0, conflictsListedMax);
      return { conflicts, count: lists.reduce((sum, { count }) => sum + count, 0) };
    },
    siteResolve: async ({ id, keep }) => {
      const side = parsed(oneOf(["mine", "theirs"] as const, "a version"), keep);
      let failure = new CfsError("NOT_FOUND", `there is no conflict ${shownText(id)}`, {
        details: { next: "see: cfs admin site conflicts" },
      });
      for (const pair of /^[0-9a-f]{12}$/.test(id) ? paired("") : []) {
        try {
          return await sites.use((calls) => calls.resolve(pair.id, id, side).then(() => ({})));
        } catch (reason) {
          failure = CfsError.from(reason);
          if (failure.code !== "NOT_FOUND") break;
        }
      }
      throw failure;
    },
  };
}

export function siteCalls(parts: SiteCallsParts): SiteCalls {
  const { sites, pairs } = parts;
  const turns = new Serial();
  const status = async (chosen: readonly Pair[], waitMs = changeWaitMs): Promise<SiteStatusReply> => {
    await sites.follow(waitMs, "refresh");
    return { sites: sites.list.filter(({ id }) => chosen.some((pair) => shownId(pair) === id)), pid: sites.pid };
  };
  const change = async (chosen: readonly Pair[], to: Partial<Pair>): Promise<SiteStatusReply> => {
    for (const { id } of chosen) await pairs.change(id, to);
    return status(chosen);
  };
  return {
    ...conflictCalls(parts),
    siteToken: (request) => turns.run(() => token(parts, request)),
    siteAdd: (request) => turns.run(() => add(parts, request)).then((path) => status(pairs.all.filter((pair) => pair.path === path))),
    siteStatus: async ({ path }) => status(path === "" ? pairs.all : pairs.at(path), statusWaitMs),
    siteSet: async (request) => change([pairs.onlyAt(request.path)], changeOf(pairs.onlyAt(request.path), request)),
    sitePause: async ({ path }) => change(pairs.at(path), { isPaused: true }),
    siteResume: async ({ path }) => change(pairs.at(path), { isPaused: false }),
    sitePromote: async ({ path }) => change([mustBePaired(pairs.onlyAt(path))], { role: "both" }),
    siteRotate: async ({ path }) => {
      const pair = mustBePaired(pairs.onlyAt(path));
      await rotate(parts, pair);
      return status([pair], statusWaitMs);
    },
    siteVerify: ({ path }) => verify(parts, mustBePaired(pairs.onlyAt(path))),
    siteRemove: async ({ path }) => {
      const pair = pairs.onlyAt(path);
      return sites.use(async () => {
        const last = await status([pair]);
        await pairs.remove(pair);
        await sites.follow(leaveWaitMs);
        await pairs.removeSnapshots(pair);
        return last;
      });
    },
  };
}
