/** The admin calls about the feed of changes and its webhooks, on the coordinator. */
import type { FeedReply } from "@cfs/api";
import type { ServingCalls } from "@cfs/cluster";
import { CfsError } from "@cfs/core";
import type { Ports } from "@cfs/engine";
import type { Webhooks } from "./webhooks.ts";

type FeedCalls = Pick<ServingCalls, "feedRead" | "feedShow" | "feedSet" | "webhookAdd" | "webhookRemove">;

const root = { uid: 0, gid: 0, groups: [] };
const isUnsetOrIn = (value: number, min: number, max: number): boolean => value === 0 || (value >= min && value <= max);

/** As events have paths. */
function bytesOf(path: string): string {
  const names = Buffer.from(path).toString("latin1").split("/");
  if (names[0] !== "" || names.includes("..")) throw new CfsError("INVALID", 'a path of the feed begins with /, and has no ".."');
  return names.map((name) => (name === "" || name === "." ? "" : `/${name}`)).join("");
}

export function feedCalls({ feed, snapshots }: Ports<"snapshots" | "feed">, webhooks: Webhooks): FeedCalls {
  const show = async (): Promise<FeedReply> => ({ ...(await feed.keeper.report()), webhooks: webhooks.list });
  // A mistyped path would be silent for ever.
  const existing = async (path: string): Promise<string> => {
    return snapshots.directoryNow(path || "/").then(() => bytesOf(path));
  };
  return {
    feedRead: async ({ path, since }, { signal }) =>
      feed.watch({ caller: root, path: since === "" ? await existing(path) : bytesOf(path), since }, { waitMs: 1_000, signal }),
    feedShow: show,
    feedSet: async ({ keepMs, eventsMax, turnOff }) => {
      if (!isUnsetOrIn(keepMs, 1_000, 365 * 86_400_000)) throw new CfsError("INVALID", "the feed keeps events for one second to 365 days");
      if (!isUnsetOrIn(eventsMax, 1_000, 1e10)) throw new CfsError("INVALID", "the feed keeps 1,000 to 10,000,000,000 events");
      if (turnOff && webhooks.list.length > 0)
        throw new CfsError("BUSY", "webhooks need the feed", { details: { next: "remove them first: cfs admin webhook list" } });
      if (keepMs + eventsMax > 0) await feed.keeper.set({ ...(keepMs > 0 && { keepMs }), ...(eventsMax > 0 && { eventsMax }) });
      if (turnOff) await feed.keeper.turnOff();
      return show();
    },
    webhookAdd: async ({ name, url, path }) => webhooks.add(name, url, await existing(path)),
    webhookRemove: ({ name }) => webhooks.remove(name).then(show),
  };
}
