/** The admin calls about notices. A target gets the texts that an operator sees. */
import { quickMs, reading } from "./definition.ts";
import type { CallsAbout } from "./definition.ts";

const change = { isInDashboard: true, worksWhileDark: true } as const;

export const noticeCalls: CallsAbout<"notice"> = {
  noticeList: { role: "operator", ...reading, isPolled: true, isInDashboard: true, timeoutMs: quickMs },
  noticeTest: { role: "operator", ...change, audit: "test notices", event: ({ name }) => `sent a test notice to ${name}` },
  noticeAdd: { role: "admin", ...change, audit: "add notices", event: ({ name }) => `set ${name} as a target of notices` },
  noticeRemove: { role: "admin", ...change, audit: "remove notices", event: ({ name }) => `removed ${name} from the targets of notices` },
};
