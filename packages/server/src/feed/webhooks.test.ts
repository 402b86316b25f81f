/** The senders of a tenure are those that the first shard names. */
import { expect, test } from "vitest";
import { Webhooks } from "./webhooks.ts";

test("a webhook that was added at the end of a tenure stays removed in the next one", async () => {
  const ended = Promise.withResolvers<void>();
  const first = { state: { feed: { webhooks: [] } }, commit: async () => ended.resolve() };
  const engine = {
    shards: { first, tenures: { at: () => ({ over: ended.promise }) } },
    workers: { add: () => ({ start: () => undefined, close: async () => undefined }) },
    feed: { start: async () => "1-0" },
  };
  const webhooks = new Webhooks({ engine, notices: { begin: () => undefined } } as never);
  webhooks.start();
  await webhooks.add("late", "https://receiver.invalid/", "");
  webhooks.start();
  expect(webhooks.list).toEqual([]);
});
