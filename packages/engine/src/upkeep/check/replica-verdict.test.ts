/** Who is blamed for a difference. */
import { expect, test } from "vitest";
import { differenceTexts, judgeReplicas } from "./replica-verdict.ts";

/** One letter is the digest of one node, and "-" is no answer. Node 1 leads. */
test.each([
  ["aaa", [], [], true],
  ["baa", [], [1], true],
  ["aabca", [], [3, 4], true],
  ["aa-", [], [], true],
  ["ab", [], [2], false],
  ["ab-", [], [2], false],
  ["abc", [], [2, 3], false],
  ["aa-", [3], [3], true],
  ["aaa", [3, 4], [], true],
  ["ba-", [1], [1], true],
  ["bb---", [1, 2], [1, 2], true],
])("%s after a finding on %j blames %j", (letters, known, differing, hasMajority) => {
  const all = letters.split("").map((digest, at) => ({ node: at + 1, digest }));
  const members = all.map(({ node }) => node);
  const digests = all.filter(({ digest }) => digest !== "-").toReversed();
  expect(judgeReplicas(members, digests, { differing: known, hasMajority: true })).toEqual({ differing, hasMajority });
});

test("each server gets one line, and only a majority makes the advice certain", () => {
  const many = Array.from({ length: 20 }, (_, shard) => ({ shard, node: 2, isOutvoted: true }));
  const [certain, open] = differenceTexts([...many, { shard: 5, node: 3, isOutvoted: false }]);
  expect(certain?.text).toContain("6, 7 and 12 more on server 2");
  expect(certain?.advice).toMatch(/^stop server 2/);
  expect(open?.advice).toMatch(/^start all servers/);
});
