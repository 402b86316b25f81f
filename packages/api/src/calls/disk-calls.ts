/** The definitions of the admin calls about the disks under the drives. */
import { hasNoNames, quickMs, reading } from "./definition.ts";
import type { CallsAbout } from "./definition.ts";

export const diskCalls: CallsAbout<"disk"> = {
  diskList: { role: "viewer", viewed: hasNoNames, ...reading, isPolled: true, isInDashboard: true, timeoutMs: quickMs },
  diskLight: {
    role: "operator",
    isRepeatable: true,
    worksWhileDark: true,
    isInDashboard: true,
    audit: "switch disk light",
    event: ({ drive, isOn }) => `switched the light of the drive ${drive} ${isOn ? "on" : "off"}`,
  },
  diskAutoDrain: {
    role: "admin",
    isRepeatable: true,
    worksWhileDark: true,
    audit: "set automatic drain",
    event: ({ isOn }) => `switched the automatic drain of failing disks ${isOn ? "on" : "off"}`,
  },
};
