/** The flags that say as whom an S3 key acts. */
import type { AccessKey } from "@cfs/api";
import type { Command } from "commander";
import { repeatedFlag, UsageError } from "./parse.ts";
import { ownerId, primaryGroup } from "./quota-values.ts";

export interface KeyUserFlags {
  readonly user: string;
  readonly group?: readonly string[];
  readonly tenant?: string;
  readonly readOnly?: true;
}

export type KeyUser = Pick<AccessKey, "uid" | "gid" | "groups" | "tenant" | "isReadOnly">;

const groupsMax = 64;

export function withKeyUser(command: Command): Command {
  return command
    .requiredOption("--user <user>", "a number, or a name that this machine knows")
    .option(
      "--group <group>",
      "can be repeated; new files get the first (default: that of a named user, or the same number)",
      repeatedFlag(String),
    )
    .option("--tenant <name>", "the key reaches only the buckets of this tenant")
    .option("--read-only", "the key changes nothing");
}

export async function keyUserOf({ user, group = [], tenant, readOnly }: KeyUserFlags, signal: AbortSignal): Promise<KeyUser> {
  if (group.length > groupsMax) throw new UsageError(`a key has ${groupsMax} groups at most`);
  // An unset variable of a script must not make a key for the whole file system.
  if (tenant === "") throw new UsageError("--tenant needs a name", "see: cfs admin tenant list");
  const uid = await ownerId("user", user, signal);
  const [gid = await primaryGroup(user, signal), ...groups] = await Promise.all(group.map((one) => ownerId("group", one, signal)));
  return { uid, gid, groups, tenant: tenant ?? "", isReadOnly: readOnly === true };
}
