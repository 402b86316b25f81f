import { problemsOf } from "@cfs/api";
import type { Reason } from "@cfs/api";
import fc from "fast-check";
import { expect, test } from "vitest";
import { firstReport, siteReasons } from "../sites/site-info.ts";
import { domainReasons, withCauses } from "./causes.ts";
import type { CauseFacts } from "./causes.ts";
import { withOwnVerdict } from "./own-health.ts";
import { reason, reasonCodes } from "./reasons.ts";
import type { ReasonCode } from "./reasons.ts";

const numbers = [1, 2, 3, 4, 5, 6];
const facts: CauseFacts = {
  self: 1,
  servers: numbers.map((number) => ({ number, isUp: number < 3, domains: [`host=${number}`, `rack=${Math.ceil(number / 2)}`] })),
  drives: numbers.map((node) => ({ driveId: `d${node}`, node })),
  voters: [1, 3, 5],
  darkServers: [3, 5],
};

function reasonOf(word: string): Reason {
  const [code, subject = ""] = word.split(":");
  return reason(code as ReasonCode, word, { subject });
}

/** For each problem: its level, its head, and the number of its consequences. */
function shown(reasons: readonly Reason[], more: Partial<CauseFacts> = {}): string[] {
  const all = withCauses([...reasons, ...domainReasons(reasons, facts)], { ...facts, ...more });
  return problemsOf(all).map(({ level, head, consequences }) => `${level} ${head.text} +${consequences.length}`);
}

test.for([
  ["server-down:3 data-degraded no-spare-server data-at-risk healing", "warning server-down:3 +4"],
  ["drive-lost:d1 data-degraded state-copies state-copies:2", "warning drive-lost:d1 +2", "warning state-copies:2 +0"],
  ["data-degraded data-at-risk repair-waits healing", "warning data-degraded +3"],
  ["server-maintenance:3 data-degraded no-spare-server", "warning server-maintenance:3 +2"],
  ["server-maintenance:2 data-degraded", "warning data-degraded +0", "note server-maintenance:2 +0"],
  ["server-down:3 server-down:4 server-down:5 data-degraded", "warning rack 2 is down, with its 2 servers +3", "warning server-down:5 +0"],
  ["drive-lost:d2 server-down:3 data-unreadable", "critical server-down:3 +1", "warning drive-lost:d2 +0"],
  ["shards-dark server-down:3 server-down:5 server-down:2", "critical shards-dark +2", "warning server-down:2 +0"],
  ["no-majority server-down:3 server-down:5 drive-lost:d1", "critical no-majority +2", "warning drive-lost:d1 +0"],
  ["server-down:3 server-behind:3 server-behind:1 server-behind:2", "warning server-down:3 +1", "warning server-behind:1 +1"],
  ["space-full reserve-used:/a reserve-used:/b reencoding-waits", "critical space-full +3"],
  ["scrub-overdue server-down:3", "warning server-down:3 +1"],
  ["drive-full drive-full space-low server-down:3", "warning space-low +2", "warning server-down:3 +0"],
])("%s", ([words = "", ...wanted]) => {
  expect(shown(words.split(" ").map(reasonOf))).toEqual(wanted);
});

test("a cluster with one voter needs a third server, whoever is down", () => {
  expect(shown(["server-down:3", "no-spare-server"].map(reasonOf), { voters: [1] })).toHaveLength(2);
});

test("a bucket that does not answer explains its lag, but not its lost data", () => {
  const texts = ["the S3 tier does not work: refused", "the bucket is 20 min behind the cluster", "the bucket has lost 1 MiB"];
  expect(shown(texts.map((text) => reason("tier", text)))).toEqual([`warning ${texts[0]} +1`, `warning ${texts[2]} +0`]);
});

test("each site that is away is one warning", () => {
  const sites = ["a", "a", "b"].map((peerClusterId, at) => ({ ...firstReport, state: "disconnected", peerClusterId, path: `/${at}` }));
  expect(shown(sites.flatMap((site) => siteReasons(site as never))).join()).toMatch(/^warning \/0 [^,]*\+1,warning \/2 [^,]*\+0$/);
});

test("the verdict is critical while no server serves, also with a majority", async () => {
  const fail = (): Promise<never> => Promise.reject(new Error("no node serves"));
  const own = { self: 1, lostMajority: null, hasCoordinator: false, drives: [], stoppedWorkers: [], waits: () => [], fatal: null };
  const calls: Parameters<typeof withOwnVerdict>[0] = { health: fail, status: fail };
  const { health } = withOwnVerdict(calls, () => ({ ...own, nodes: () => [] }));
  const { verdict } = await health({}, { signal: new AbortController().signal } as never);
  expect(verdict).toMatchObject({ level: "critical", reasons: [{ code: "no-coordinator", level: "critical" }] });
});

test("any reasons are each shown once, and a lost drive always has its own warning", () => {
  const word = fc.tuple(fc.constantFrom(...reasonCodes), fc.constantFrom("", "1", "3", "d1", "rack=2")).map((pair) => pair.join(":"));
  fc.assert(
    fc.property(fc.uniqueArray(word, { maxLength: 80, size: "max" }), (words) => {
      const problems = problemsOf(withCauses(words.map(reasonOf), facts));
      const beneath = problems.flatMap(({ consequences }) => consequences);
      expect([...problems.map(({ head }) => head), ...beneath].map(({ text }) => text).sort()).toEqual(words.toSorted());
      expect(beneath.map(({ code }) => code)).not.toContain("drive-lost");
    }),
  );
});
