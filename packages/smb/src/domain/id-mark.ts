/**
 * A shared directory remembers how the users of a domain got their ids. Files have only numbers, so
 * another rule would give them to other people.
 *
 * The mark is the text of `idRuleOf` in an extended attribute. That text must never change.
 */
import { constants } from "node:os";
import { CfsError, errnoName, shownText, UsageError } from "@cfs/core";
import type { Logger, Membership } from "@cfs/core";
import { descriptorCalls } from "@cfs/native";

const markName = Buffer.from("trusted.cfs.domain-ids\0");
const markBytesMax = 1_024;
const onlyCreate = 1;

/** It lacks the end of the range, which can grow without changing an id. */
export function idRuleOf({ realm, guid, ids }: Membership): string {
  return `${ids.kind === "rid" ? `rid from ${ids.first}` : ids.kind} of ${realm} (${guid})`;
}

export function otherIdsError(subject: string, rule: string, membership: Membership): UsageError {
  return new UsageError(
    `${subject} the ids "${shownText(rule)}"; with "${idRuleOf(membership)}", files would belong to other users`,
    "join with the earlier --ids and --id-range; or correct the owners of the files, and add --change-ids once",
  );
}

/** Null if the directory has none. */
export function readIdMark(directory: string): string | null {
  const bytes = Buffer.alloc(markBytesMax);
  const result = descriptorCalls().xattrGet(Buffer.from(`${directory}/.\0`), markName, bytes);
  if (result >= 0) return bytes.toString("utf8", 0, result);
  if (result === -constants.errno.ENODATA) return null;
  const details = { next: "it must be a directory on a mount of cfs" };
  throw new CfsError("IO", `the ids of ${shownText(directory)} cannot be read: ${errnoName(-result)}`, { details });
}

export function markIds(directory: string, membership: Membership, mayChange: boolean, logger: Logger): void {
  const rule = idRuleOf(membership);
  const before = readIdMark(directory);
  if (before === rule) return;
  // Of two gateways that start together, only one creates the mark.
  const result = descriptorCalls().xattrSet(Buffer.from(`${directory}\0`), markName, Buffer.from(rule), mayChange ? 0 : onlyCreate);
  const after = readIdMark(directory);
  if (after === rule) return logger.info("the directory has the ids of this domain from now on", { rule, before: before ?? "none" });
  if (after !== null && !mayChange) throw otherIdsError("the shared directory has", after, membership);
  const next = "serve it once without --ro, from a machine with the grant root";
  logger.warn("the directory cannot remember the ids of this domain", { reason: errnoName(-result), next });
}
