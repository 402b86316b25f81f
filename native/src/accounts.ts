/** Users and groups from the name service of the machine. It may be slow, so a thread asks it. */
import { CfsError } from "@cfs/core";
import { loadAddon } from "./binding.ts";
import { OneThread } from "./one-thread.ts";

interface AccountsAddon {
  accountIds(name: Uint8Array, isGroup: boolean): Promise<number[]>;
}

const thread = new OneThread();

/**
 * The id of the account first. For a user, the primary group and all groups follow. The list is
 * empty if there is no such account.
 */
export function accountIds(kind: "user" | "group", name: string): Promise<readonly number[]> {
  const ask = (): Promise<number[]> => (loadAddon() as AccountsAddon).accountIds(Buffer.from(name), kind === "group");
  return thread.run("it", ask).catch((cause: unknown) => {
    throw new CfsError("AGAIN", `the name service of this machine failed for a ${kind}: ${(cause as Error).message}`, { cause });
  });
}
