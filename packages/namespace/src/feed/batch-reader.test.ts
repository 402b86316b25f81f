import { expect, test } from "vitest";
import { BatchReader } from "./batch-reader.ts";
import { feedPageCodec } from "./feed-format.ts";
import type { FeedItem } from "./feed-records.ts";

const event = {
  timeMs: 1,
  uid: 0,
  ino: 70_000,
  type: "file",
  directory: 65_536,
  fromDirectory: 0,
  fromName: "",
  isExchange: false,
  replacedIno: 0,
};

test("two shards that finish each other's transactions late give both, and a write has its new name", async () => {
  const [one, other] = [0, 1].map((shard) => ({ shard, term: 1, number: 1 }));
  const own = (id: typeof one, participant: number, what: object) => [
    { kind: "deciding", id, participants: [participant] },
    { ...event, ...what },
    { kind: "decided", id },
  ];
  const shards = [
    [
      { kind: "prepared", id: other },
      ...own(one, 1, { kind: "renamed", name: "new", fromDirectory: 65_536, fromName: "old" }),
      { ...event, kind: "written", name: "gone" },
      { kind: "finished", id: other },
    ],
    [
      { kind: "prepared", id: one },
      ...own(other, 0, { kind: "deleted", name: "gone" }),
      { ...event, kind: "written", name: "old" },
      { kind: "finished", id: one },
    ],
  ] as FeedItem[][];
  const reader = new BatchReader(async (shard) => feedPageCodec.encode(shards[shard] ?? []), [0, 0], [6, 6]);
  const given: string[] = [];
  for (let next; (next = await reader.next()) !== null;) given.push(`${next.kind} ${next.name}`);
  expect(given).toEqual(["renamed new", "written gone", "deleted gone", "written new"]);
});
