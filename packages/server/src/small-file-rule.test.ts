/** The state gets its new format only under rules that older releases refuse anyway. */
import { firstGroup } from "@cfs/engine";
import { KvState, MemoryKv } from "@cfs/namespace";
import { stateSpace } from "@cfs/replication";
import { expect, test } from "vitest";

import { applyOffline } from "./remains/open-transactions.ts";
import { smallFileRule } from "./small-file-rule.ts";

test("small files leave the tables when the copy has stored rules version 8", () => {
  const kv = new MemoryKv();
  const space = stateSpace(kv, firstGroup, 0);
  const state = new KvState(space);
  const time = { sec: 0, nsec: 0 };
  applyOffline(state, { type: "format", clusterId: "c0".repeat(16), shard: 0, shardCount: 1, drives: [], uid: 0, gid: 0, time });
  for (const version of [7, 8]) {
    applyOffline(state, { type: "raiseRules", version });
    expect(smallFileRule(kv)).toBeNull();
    space.write(state.encodeDirty());
  }
  expect(smallFileRule(kv)).toEqual({ keyOffset: 4, keyByte: 0x46, valueBytesMin: 512 });
});
