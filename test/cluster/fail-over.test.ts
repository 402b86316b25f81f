/**
 * Three servers are one file system: any one can be killed while programs write, nothing that was
 * acknowledged is lost, and a server that stood still says nothing old. Needs root and /dev/fuse.
 */
import { randomBytes } from "node:crypto";
import { mkdir, open, readFile, stat } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { inodeNumber, SteadyClock, systemClock } from "@cfs/core";
import type { ClientId, InodeNumber } from "@cfs/core";
import { addressOf, NetworkTransport } from "@cfs/rpc";
import type { Connection } from "@cfs/rpc";
import { decodeServerMessage, encodeClientMessage, sessionVersion } from "@cfs/session";
import type { ClientMessage } from "@cfs/session";
import { withNodes } from "@cfs/testkit";
import { describe, expect, test } from "vitest";
import { whySkipped } from "../settings.ts";
import { makeInFirstShard } from "./first-shard.ts";

const reason = whySkipped("a cluster of several servers");

/**
 * Writes numbered files and syncs each, until it is told to stop; resolves with how many were
 * synced.
 */
class Writer {
  readonly #directory: string;
  readonly #running: Promise<void>;
  #isStopped = false;
  synced = 0;

  constructor(directory: string) {
    this.#directory = directory;
    this.#running = this.#run();
  }

  async #run(): Promise<void> {
    while (!this.#isStopped) {
      const file = await open(join(this.#directory, `f${this.synced}`), "w");
      await file.write(contentOf(this.synced));
      await file.sync();
      await file.close();
      this.synced++;
    }
  }

  async goesOn(): Promise<void> {
    const before = this.synced;
    while (this.synced < before + 10) await setTimeout(20);
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#running;
  }
}

/** Some are in the inode, others in the log. */
function contentOf(number: number): string {
  return `content of ${number} `.repeat(number % 2 === 0 ? 3 : 800);
}

async function mustHold(directory: string, count: number): Promise<void> {
  for (let number = 0; number < count; number++) {
    expect(await readFile(join(directory, `f${number}`), "utf8"), `file ${number}`).toBe(contentOf(number));
  }
}

async function write(path: string, text: string): Promise<void> {
  const file = await open(path, "w");
  await file.write(text);
  await file.sync();
  await file.close();
}

/** A client that stays with its server, whatever happens, and caches nothing. */
class Reader implements AsyncDisposable {
  readonly #clock: SteadyClock;
  readonly #connection: Connection;
  #epoch = 0;
  #heard: (text: string) => void = () => undefined;

  private constructor(clock: SteadyClock, connection: Connection) {
    this.#clock = clock;
    this.#connection = connection;
    connection.onClosed = () => this.#heard("the server closed the connection");
    connection.onFrames = (frames) => {
      for (const { head, payload } of frames) {
        const message = decodeServerMessage(head);
        if (message.type === "routes") this.#epoch = message.map.epoch;
        if (message.type === "welcome" || message.type === "leased") this.#heard("");
        if (message.type === "reply") this.#heard(Buffer.from(message.errno === 0 ? payload : message.body).toString());
      }
    };
  }

  static async open({ address }: { readonly address: string }): Promise<Reader> {
    const clock = new SteadyClock(systemClock());
    const connection = await new NetworkTransport({ clock }).connect(addressOf(address), { timeoutMs: 5_000 });
    const reader = new Reader(clock, connection);
    const session = { clientId: randomBytes(16).toString("hex") as ClientId, durableSeq: 0, isReturning: false, isAlone: false, epoch: 0 };
    await reader.#ask({ type: "hello", version: sessionVersion, ...session, knowsRoutes: true, host: "test", mountpoint: "" });
    await reader.#ask({ type: "claim", leases: [], openFiles: [], locks: [], scope: { epoch: reader.#epoch, shards: [0] } });
    return reader;
  }

  #ask(message: ClientMessage): Promise<string> {
    return new Promise((resolve) => {
      this.#heard = resolve;
      this.#connection.send({ head: encodeClientMessage(message), payload: [] });
    });
  }

  /** The first bytes of the file. */
  read(ino: InodeNumber): Promise<string> {
    return this.#ask({ type: "request", id: 1, request: { kind: "read", ino, offsetBytes: 0, lengthBytes: 100 } });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#connection.close();
    this.#clock.close();
  }
}

describe.skipIf(reason !== null)("three servers", () => {
  test("any one can be killed while a program writes and syncs, and all together", { timeout: 300_000 }, async () => {
    await withNodes({}, async (cluster) => {
      const mount = await cluster.mount();
      const directory = join(mount.path, "d");
      await mkdir(directory);
      const writer = new Writer(directory);
      await writer.goesOn();

      const first = await cluster.serving();
      await first.end("SIGKILL");
      await writer.goesOn();
      const second = await cluster.serving();
      expect(second).not.toBe(first);
      await cluster.restart(first);
      await cluster.untilOneMayFail();

      const follower = cluster.nodes.find((node) => node !== first && node !== second);
      await follower?.end("SIGKILL");
      await writer.goesOn();

      await Promise.all(cluster.nodes.map((node) => node.end("SIGKILL")));
      await Promise.all(cluster.nodes.map((node) => cluster.restart(node)));
      await writer.goesOn();
      await writer.stop();
      await mustHold(directory, writer.synced);
    });
  });

  test("one that serves and stands still says nothing old when it goes on", { timeout: 300_000 }, async () => {
    await withNodes({ serverFlags: ["--shards", "16"] }, async (cluster) => {
      const stopped = await cluster.serving();
      const mount = await cluster.mount("mnt", stopped);
      const path = join(mount.path, "f");
      await makeInFirstShard(mount.path, "f");
      await write(path, "old ".repeat(5_000));
      const ino = inodeNumber((await stat(path)).ino, 0);
      await using reader = await Reader.open(stopped);
      expect(await reader.read(ino)).toMatch(/^old /);
      stopped.signal("SIGSTOP");
      // The question lies in the socket until the server goes on.
      const answer = reader.read(ino);
      await write(path, "new ".repeat(5_000));
      expect(await cluster.serving()).not.toBe(stopped);
      stopped.signal("SIGCONT");
      expect(await answer).toBe("the server closed the connection");
      expect(await readFile(path, "utf8")).toMatch(/^new /);
      const again = await cluster.mount("again", stopped);
      expect(await readFile(join(again.path, "f"), "utf8")).toMatch(/^new /);
      const events = async (): Promise<string> => (await cluster.cfs(["admin", "events", "--server", stopped.address])).stdout;
      await expect.poll(events, { interval: 1_000 }).toMatch(/server \d has lost its shards, because it (does not answer|is down)/);
    });
  });
});
