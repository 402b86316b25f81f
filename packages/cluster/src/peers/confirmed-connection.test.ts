/** What leaves a node that is not certain to be the coordinator. */
import { CfsError } from "@cfs/core";
import { MemoryTransport } from "@cfs/rpc";
import type { Connection } from "@cfs/rpc";
import { expect, test } from "vitest";
import { ConfirmedConnection } from "./confirmed-connection.ts";
import type { Certainty } from "./confirmed-connection.ts";

class Doubt implements Certainty {
  isCertain = true;
  readonly asked: PromiseWithResolvers<void>[] = [];

  confirm(): Promise<void> {
    const question = Promise.withResolvers<void>();
    this.asked.push(question);
    return question.promise;
  }

  answer(isCertain: boolean): void {
    this.isCertain = isCertain;
    this.asked.shift()?.resolve();
  }
}

interface Pair {
  readonly server: ConfirmedConnection;
  readonly heard: string[];
  readonly closed: Promise<unknown>;
}

async function connected(certainty: Certainty): Promise<Pair> {
  const transport = new MemoryTransport();
  const address = { host: "node-1", port: 1 };
  const accepted = Promise.withResolvers<Connection>();
  await transport.listen(address, accepted.resolve);
  const client = await transport.connect(address, { timeoutMs: 1_000 });
  const heard: string[] = [];
  client.onFrames = (frames) => heard.push(...frames.map(({ head }) => Buffer.from(head).toString()));
  const closed = new Promise((resolve) => (client.onClosed = resolve));
  const server = new ConfirmedConnection(await accepted.promise, certainty);
  server.onFrames = () => undefined;
  server.onClosed = () => undefined;
  return { server, heard, closed };
}

const frame = (text: string): { head: Buffer; payload: [] } => ({ head: Buffer.from(text), payload: [] });

test("frames leave at once while it is certain, and wait in their order while it is not", async () => {
  const doubt = new Doubt();
  const { server, heard } = await connected(doubt);
  const sent: string[] = [];
  const send = (text: string): void => server.send(frame(text), () => sent.push(text));
  send("a");
  await expect.poll(() => heard).toEqual(["a"]);
  doubt.isCertain = false;
  send("b");
  // Certain again by another question: what comes later does not overtake.
  doubt.isCertain = true;
  send("c");
  expect(server.queuedBytes).toBe(2);
  // The answer was right when it was given, and says nothing about the later frame.
  doubt.answer(false);
  await expect.poll(() => doubt.asked.length).toBe(1);
  await expect.poll(() => heard).toEqual(["a", "b"]);
  expect(server.queuedBytes).toBe(1);
  doubt.answer(true);
  await expect.poll(() => heard).toEqual(["a", "b", "c"]);
  expect(sent).toEqual(["a", "b", "c"]);
});

test("a node that does not serve any more says nothing, and closes", async () => {
  const doubt = new Doubt();
  const { server, heard, closed } = await connected(doubt);
  doubt.isCertain = false;
  let isGivenBack = false;
  server.send(frame("old"), () => (isGivenBack = true));
  doubt.asked[0]?.reject(new CfsError("AGAIN", "another node leads"));
  await closed;
  expect([heard, isGivenBack]).toEqual([[], true]);
});
