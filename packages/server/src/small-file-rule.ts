/**
 * Says when a copy of the state may keep the bytes of small files in value files (docs/adr/0075),
 * and a note of its last batch.
 *
 * Invariant: the copy has stored rules that older releases refuse. So the new format closes no way
 * back that was open.
 */
import { CfsError } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { firstGroup } from "@cfs/engine";
import { decodeSuperblock, inlineKey, rulesWithBatches, rulesWithCatchUp, superblockKey } from "@cfs/namespace";
import type { KvKey, KvReader } from "@cfs/namespace";
import type { ValueRule } from "@cfs/native";
import { readStateHead, statePrefix } from "@cfs/replication";

const rule: ValueRule = {
  keyOffset: statePrefix(firstGroup, 0).length,
  keyByte: inlineKey(0 as InodeNumber).charCodeAt(0),
  // Smaller files cost the compactions little, and compress better in the blocks of a table.
  valueBytesMin: 512,
};

export function smallFileRule(copy: Pick<KvReader, "get">): ValueRule | null {
  return storedRules(copy) >= rulesWithBatches ? rule : null;
}

export function mayNoteBatches(store: Pick<KvReader, "get">): boolean {
  return storedRules(store) >= rulesWithCatchUp;
}

/** The key of a directory entry needs only its letter, its directory, and 20 bits of its hash. */
export function stemLengthOf(key: KvKey): number {
  return key[rule.keyOffset] === "D" && key.startsWith("s") ? rule.keyOffset + 13 : key.length;
}

function storedRules(copy: Pick<KvReader, "get">): number {
  try {
    const bytes = copy.get(statePrefix(firstGroup, readStateHead(copy, firstGroup).generation) + superblockKey);
    return bytes === null ? 0 : decodeSuperblock(bytes).rulesVersion;
  } catch (reason) {
    // Reads and the scrub report damage. It must not fail a write.
    if (reason instanceof CfsError && reason.code === "CORRUPT") return 0;
    throw reason;
  }
}
