/** The definitions of the admin calls about the feed of changes, and its readers. */
import { formatCount } from "@cfs/core";
import { quickMs, reading, slowMs } from "./definition.ts";
import type { CallsAbout } from "./definition.ts";
import { publicPart, time, withParts } from "./sentence.ts";
import { namesPath, viewedIndex } from "./hidden-names.ts";

export const feedCalls: CallsAbout<"feed" | "webhook" | "index"> = {
  feedRead: { role: "admin", isRepeatable: true, audit: null },
  feedShow: { role: "admin", ...reading, timeoutMs: quickMs },
  feedSet: {
    role: "admin",
    audit: "set feed",
    event: ({ keepMs, eventsMax, turnOff }) =>
      turnOff
        ? "turned the feed off"
        : withParts("set the feed", [
            keepMs > 0 && `keep events for ${time(keepMs)}`,
            eventsMax > 0 && `${formatCount(eventsMax)} events at most`,
          ]),
  },
  webhookAdd: {
    role: "admin",
    audit: "add webhook",
    event: ({ name, url, path }) => `added the webhook ${name}, which sends changes in ${path} to ${publicPart(url)}`,
  },
  webhookRemove: { role: "admin", audit: "remove webhook", event: ({ name }) => `removed the webhook ${name}` },
  indexStatus: { role: "viewer", viewed: viewedIndex, ...reading, timeoutMs: quickMs },
  indexReset: {
    role: "operator",
    audit: "reset index",
    event: ({ rebuild }) => (rebuild ? "begun to rebuild the index" : "stopped the index"),
  },
  indexQuery: { role: "operator", worksWhileDark: true, isInDashboard: true, audit: null },
  indexUsers: {
    role: "viewer",
    viewed: viewedIndex,
    needsOperator: namesPath,
    ...reading,
    isInDashboard: true,
    timeoutMs: quickMs + slowMs,
  },
  indexUsage: { role: "enrolled", viewed: null, ...reading, isInDashboard: true, timeoutMs: quickMs + slowMs },
  indexAges: { role: "viewer", viewed: viewedIndex, needsOperator: namesPath, ...reading, isInDashboard: true },
};
