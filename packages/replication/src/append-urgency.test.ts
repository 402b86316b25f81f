/** Which appends wait. */
import { entryKinds } from "raft-ts";
import { expect, test } from "vitest";
import { AppendUrgency } from "./append-urgency.ts";
import { encodeEnvelope } from "./envelope-format.ts";
import type { PeerItem } from "./peers.ts";

/** Its entry has the index 5. */
function append(content: "empty" | "command" | "payload", gate = 5, commit = 4): PeerItem {
  const data = encodeEnvelope({ command: Uint8Array.of(1), payload: content === "payload" ? { sizeBytes: 1, crc: 0 } : null });
  const entries = content === "empty" ? [] : [{ index: 5, term: 1, kind: entryKinds.command, data }];
  return {
    type: "raft",
    group: 1,
    gate,
    held: 0,
    message: { type: "append", from: 1, to: 2, term: 1, prevIndex: 4, prevTerm: 1, commit, entries },
  };
}

test("what a commit needs never waits", () => {
  const waiting = (gate: number, isForVoter: boolean, quorum = [2]): string[] =>
    (["empty", "command", "payload"] as const).filter((one) =>
      new AppendUrgency().mayWait(append(one, gate), { voters: isForVoter ? [1, 2] : [1], quorum, isWakeful: false }),
    );
  expect(waiting(4, true)).toEqual(["empty"]);
  expect(waiting(5, true)).toEqual(["empty", "payload"]);
  expect(waiting(4, true, [3])).toEqual(["empty", "command"]);
  expect(waiting(4, false)).toEqual(["empty", "command", "payload"]);
});

test("a change of the cluster's tables and its commit reach every node at once", () => {
  const urgency = new AppendUrgency();
  const messages = [append("command"), append("empty"), append("empty", 5, 5), append("empty", 6, 6)];
  expect(messages.map((one) => urgency.mayWait(one, { voters: [1], quorum: [], isWakeful: true }))).toEqual([false, false, false, true]);
});
