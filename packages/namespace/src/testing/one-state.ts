/** A whole file system in one state: what several shards are compared with. */
import type { ClientId } from "@cfs/core";
import { applyCommand } from "../apply.ts";
import type { Command, Moment } from "../commands.ts";
import { MemoryKv } from "../kv/memory-kv.ts";
import { KvState } from "../state/kv-state.ts";
import { treeRecords } from "./tree-records.ts";

export class OneState {
  readonly kv: MemoryKv = new MemoryKv();
  readonly state: KvState = new KvState(this.kv);

  constructor(clients: readonly ClientId[], time: Moment) {
    this.run({ type: "format", clusterId: "test", shard: 0, shardCount: 1, drives: [], uid: 0, gid: 0, time });
    for (const clientId of clients) this.run({ type: "openSession", clientId });
  }

  records(): Promise<ReadonlyMap<string, string>> {
    this.kv.write(this.state.encodeDirty());
    return treeRecords(this.kv);
  }

  /** The numbers of new inodes are judged by the shards. */
  run(command: Command, clientId: ClientId | null = null): number {
    return applyCommand(this.state, command, { clientId, payloadIndex: null, areNumbersJudged: true }).errno;
  }
}
