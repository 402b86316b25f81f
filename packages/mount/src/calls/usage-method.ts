/** `cfs du`: the mount asks the index in the name of a user, who has no certificate. */
import { adminService } from "@cfs/api";
import type { ConnectedVfs } from "@cfs/client";
import type { CallMethods } from "./mount-call.ts";

const timeoutMs = 150_000;

export function usageMethod({ vfs, ways }: Pick<ConnectedVfs, "vfs" | "ways">): CallMethods[string] {
  return async ({ args, caller: { uid, gid, groups }, signal }) => {
    const fresh = args.flag("fresh");
    if (fresh) await vfs.whenDurable();
    const request = {
      path: args.text("path"),
      depth: args.count("depth"),
      limit: args.count("limit"),
      fresh,
      caller: { uid, gid, groups },
    };
    return ways.call(adminService.indexUsage, request, { timeoutMs, signal });
  };
}
