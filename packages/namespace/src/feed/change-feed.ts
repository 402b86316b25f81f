/** changeFeed: the feed goes on and off, gets batches and loses old items, and has its settings. */
import { done, fail } from "../outcome.ts";
import { rulesWithSnapshots } from "../rules-version.ts";
import type { Outcome, State } from "../state/state.ts";
import { webhooksMax } from "./feed-records.ts";
import type { ChangeFeed, FeedBatch, Webhook } from "./feed-records.ts";
import type { FeedState } from "./feed-state.ts";

function addBatch(feed: FeedState, batch: FeedBatch): Outcome {
  if (!feed.isOn || batch.previousId !== (feed.newestBatch?.id ?? 0) || batch.id <= batch.previousId) return fail("INVALID");
  feed.addBatch(batch);
  return done;
}

function setWebhook(feed: FeedState, webhook: Webhook): Outcome {
  const others = feed.webhooks.filter(({ name }) => name !== webhook.name);
  if (others.length >= webhooksMax) return fail("NO_SPACE");
  feed.webhooks = [...others, webhook];
  return done;
}

export function changeFeed({ content }: State, { change }: ChangeFeed): Outcome {
  if (content === null || (content.superblock()?.rulesVersion ?? 1) < rulesWithSnapshots) return fail("NOT_SUPPORTED");
  const { feed } = content;
  if (change.kind === "batch") return addBatch(feed, change.batch);
  if (change.kind === "webhook") return setWebhook(feed, change.webhook);
  if (change.kind === "on" || change.kind === "off") feed.turn(change.kind === "on");
  if (change.kind === "off") feed.forgetNewestBatch();
  else if (change.kind === "seal") feed.seal();
  else if (change.kind === "dropPages") feed.dropPages(change.before);
  else if (change.kind === "dropBatches") change.ids.forEach((id) => feed.dropBatch(id));
  else if (change.kind === "settings") feed.settings = change.settings;
  else if (change.kind === "dropWebhook") feed.webhooks = feed.webhooks.filter(({ name }) => name !== change.name);
  return done;
}
