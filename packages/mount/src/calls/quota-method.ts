/**
 * `cfs quota`: the quotas of a user, of the user's groups, and of the directories around a path.
 */
import type { Quota } from "@cfs/api";
import type { ConnectedVfs } from "@cfs/client";
import { resolvePath } from "@cfs/vfs";
import type { CallMethods } from "./mount-call.ts";

/** `depth`: so many names of a path lead to the directory of the tenant. */
export function quotaMethod({ vfs, remote }: Pick<ConnectedVfs, "vfs" | "remote">, depth: number): CallMethods[string] {
  return async ({ args, caller }): Promise<{ readonly quotas: readonly Quota[] }> => {
    const { source, inode } = await resolvePath(vfs.liveTree, args.path("path").slice(depth), caller, remote);
    const groups = [...new Set([caller.gid, ...caller.groups])].map((id) => ({ kind: "group", id }) as const);
    const reports = await vfs.quotas.reports(source.isLive ? inode.ino : null, [{ kind: "user", id: caller.uid }, ...groups]);
    return { quotas: reports.map((report) => ({ ...report, path: Buffer.from(report.path, "latin1").toString() })) };
  };
}
