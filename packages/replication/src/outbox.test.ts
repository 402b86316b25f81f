/** When items leave, and which appends become one. */
import { ManualClock } from "@cfs/core/testing";
import { entryKinds } from "raft-ts";
import { expect, test } from "vitest";
import { Outbox } from "./outbox.ts";
import type { PeerItem } from "./peers.ts";

function append(prevIndex: number, count: number, commit: number, { term = 1, sizeBytes = 1 } = {}): PeerItem {
  const data = new Uint8Array(sizeBytes);
  const entries = Array.from({ length: count }, (_, at) => ({ index: prevIndex + 1 + at, term, kind: entryKinds.command, data }));
  const message = { type: "append", from: 1, to: 2, term, prevIndex, prevTerm: 1, commit, entries } as const;
  return { type: "raft", group: 1, gate: commit, held: 0, message };
}

function shown(item: PeerItem): string {
  if (item.type !== "raft" || item.message.type !== "append") return `group ${item.group}`;
  const { prevIndex, entries, commit } = item.message;
  return `${prevIndex}+${entries.length} commit ${commit}`;
}

function bed(): { readonly clock: ManualClock; readonly outbox: Outbox; readonly sent: string[] } {
  const [clock, sent] = [new ManualClock(), [] as string[]];
  const send = (to: number, batch: readonly PeerItem[]): void => void sent.push(`${to}: ${batch.map(shown).join(", ")}`);
  return { clock, sent, outbox: new Outbox({ peers: { send }, clock }, 120) };
}

test("an item that waits leaves with the next one for its peer, or when its time is over", () => {
  const { clock, outbox, sent } = bed();
  const item = (group: number): PeerItem => ({ type: "want", group, entries: [] });
  outbox.put(2, item(1), true);
  outbox.put(3, item(2), true);
  outbox.flush();
  outbox.put(2, item(3));
  outbox.flush();
  expect(sent).toEqual(["2: group 1, group 3"]);
  clock.advance(120);
  expect(sent.slice(1)).toEqual(["3: group 2"]);
});

test("appends become one, behind the payloads, unless they have a gap, another term or too many bytes", () => {
  const { outbox, sent } = bed();
  const payloads: PeerItem = { type: "payloads", group: 1, payloads: [] };
  const others = [append(9, 1, 7), append(10, 1, 7, { term: 2 }), append(11, 1, 7, { term: 2, sizeBytes: 256 << 10 })];
  for (const item of [append(4, 1, 4), append(5, 0, 5), payloads, append(5, 2, 5), append(7, 0, 7), ...others]) outbox.put(2, item);
  outbox.flush();
  expect(sent).toEqual(["2: group 1, 4+3 commit 7, 9+1 commit 7, 10+1 commit 7, 11+1 commit 7"]);
});

test("a follower that can wait gets one append for many commands, before Raft's window is full", () => {
  const { clock, outbox, sent } = bed();
  for (let index = 0; index < 32; index++) {
    outbox.put(2, append(index, 1, index), true);
    outbox.flush();
    clock.advance(3);
    outbox.put(2, append(index + 1, 0, index + 1), true);
  }
  expect(sent).toEqual(["2: 0+32 commit 31"]);
});
