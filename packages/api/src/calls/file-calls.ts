/** The definitions of the admin calls that browse and restore files without a mount. */
import { quickMs, reading } from "./definition.ts";
import type { CallsAbout } from "./definition.ts";

const access = {
  role: "operator",
  isInDashboard: true,
  // The handlers judge the paths, because these have escapes, and can be those of an earlier time.
  managed: { by: ["tenant-admin"], pathOf: (): null => null },
} as const;

export const fileCalls: CallsAbout<"browse" | "restore" | "transfer"> = {
  browseDirectory: { ...access, ...reading, isPolled: true },
  browseVersions: { ...access, ...reading, isPolled: true },
  browseTrash: { ...access, ...reading, isPolled: true },
  // The server that moves the bytes writes the audit log.
  transferPlan: { ...access, role: "admin", ...reading },
  restorePlan: { ...access, ...reading },
  restoreStart: {
    ...access,
    audit: "start restore",
    event: ({ snapshot }, { job }) =>
      `begun the restore ${job.id} of ${job.target} from the ${snapshot === "" ? "trash" : `snapshot ${snapshot}`}`,
  },
  restoreList: { ...access, ...reading, isPolled: true, timeoutMs: quickMs },
  restoreStop: {
    ...access,
    isRepeatable: true,
    audit: "stop restore",
    event: (_request, { job }) => `requested the end of the restore ${job.id}`,
  },
};
