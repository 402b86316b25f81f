/** The pass over one shard, as if its server were killed after each step. */
import { checkDefaults } from "../check/check.ts";
import { FindingList } from "../check/finding-list.ts";
import { peersIn } from "../check/peers.ts";
import { isSuspectPass, passBeginning, ShardPass, unevenLinks } from "../check/shard-pass.ts";
import type { KvReader } from "../kv/ordered-kv.ts";
import { progressCodec, screeningBeginning } from "../screening/screening-progress.ts";

const kill = new Error("the server is killed");

/** Whether a screening of this only shard would ask for a second look. */
export async function isSuspected(kv: KvReader, recordsPerStep = 1): Promise<boolean> {
  for (let stored = passBeginning; ;) {
    const pass = new ShardPass({ kv, peers: peersIn([kv], []) }, new FindingList({ ...checkDefaults, recordsPerStep }), stored);
    try {
      const ended = await pass.run(async (reached) => {
        stored = progressCodec.decode(progressCodec.encode({ ...screeningBeginning(1, 1), pass: reached() })).pass ?? passBeginning;
        throw kill;
      });
      return isSuspectPass(ended) || unevenLinks([ended.links]).includes(true);
    } catch (reason) {
      if (reason !== kill) throw reason;
    }
  }
}
