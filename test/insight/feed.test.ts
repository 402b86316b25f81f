/**
 * Needs root and FUSE. `cfs watch` and webhooks, with real mounts, users and a server that dies.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { chmod, mkdir } from "node:fs/promises";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { text } from "node:stream/consumers";
import type { FeedReply, WebhookAddReply } from "@cfs/api";
import type { FeedLine } from "@cfs/session";
import { programArguments, run, withCluster, withNodes } from "@cfs/testkit";
import { Webhook } from "standardwebhooks";
import { expect, test } from "vitest";
import { whySkipped } from "../settings.ts";

const reason = whySkipped("the feed of changes");
const patiently = { timeout: 60_000, interval: 50 };
const asUser = (uid: number, ...command: string[]) => [`--reuid=${uid}`, `--regid=${uid}`, "--clear-groups", ...command];
const shown = (lines: readonly FeedLine[]) => lines.map(({ kind, from, path }) => [kind, from, path].filter(Boolean).join(" "));

/** Resolves when it watches. */
async function startWatch(env: NodeJS.ProcessEnv, uid: number, ...args: string[]) {
  const child = spawn("setpriv", asUser(uid, process.execPath, ...programArguments(["watch", "--json", ...args])), {
    env,
    timeout: 200_000,
  });
  const lines: FeedLine[] = [];
  const ended = once(child, "close");
  createInterface(child.stdout).on("line", (line) => lines.push(JSON.parse(line) as FeedLine));
  const first = String(await once(child.stderr, "data"));
  const position = /from position (\S+)/.exec(first)?.[1] ?? expect.unreachable(first);
  return { lines, position, [Symbol.asyncDispose]: async () => void (child.kill("SIGINT"), await ended) };
}

async function sh(env: NodeJS.ProcessEnv, uid: number, directory: string, script: string): Promise<void> {
  expect(await run("setpriv", asUser(uid, "env", "-C", directory, "bash", "-ec", script), { env, timeoutMs: 100_000 })).toMatchObject({
    code: 0,
  });
}

test.skipIf(reason !== null)("users watch what another mount does, and see no private names", { timeout: 200_000 }, () =>
  withCluster({ drives: 1, shards: 3 }, async (cluster) => {
    const env = cluster.environment;
    await chmod(cluster.base, 0o755);
    const here = (await cluster.mount({ flags: ["--allow-other"] })).path;
    const there = (await cluster.mount({ name: "there", flags: ["--allow-other"] })).path;
    await mkdir(join(there, "data")).then(() => chmod(join(there, "data"), 0o1777));
    await using ofBob = await startWatch(env, 1002, join(here, "data"));
    await sh(
      env,
      1001,
      join(there, "data"),
      String.raw`
      mkdir -m 700 private; touch private/secret private/draft; mv private/draft public; rm private/secret; chmod 755 private
      mkdir private/sub; echo 1 >private/sub/$'odd\n\e[31m\xff'; mv private open; rm -r open; touch ../data/last`,
    );
    await expect.poll(() => shown(ofBob.lines), patiently).toContain("created /data/last");
    const odd = "odd\n\u001B[31m\uFFFD";
    expect(shown(ofBob.lines).filter((line) => !line.startsWith("attributes"))).toEqual([
      "created /data/private",
      "created /data/public",
      "created /data/private/sub",
      `created /data/private/sub/${odd}`,
      `written /data/private/sub/${odd}`,
      "renamed /data/private /data/open",
      `deleted /data/open/sub/${odd}`,
      "deleted /data/open/sub",
      "deleted /data/open",
      "created /data/last",
    ]);
    expect(JSON.stringify(ofBob.lines)).not.toMatch(/secret|draft|uid/);
    const exact = ofBob.lines.find(({ pathBase64 }) => pathBase64 !== undefined)?.pathBase64 ?? "";
    expect(Buffer.from(exact, "base64").toString("latin1")).toBe("/data/private/sub/odd\n\u001B[31m\u00FF");

    const past = (...args: string[]) => cluster.cfs(["watch", ...args, "--no-follow", "--server", cluster.address]);
    const ofRoot = await past("/data/private", "--since", ofBob.position);
    expect(ofRoot).toMatchObject({ code: 0, stdout: expect.stringMatching(/deleted +\/data\/private\/secret\n/) as string });
    expect(ofRoot.stdout).not.toMatch(/last|\/open\/sub/);
    expect(ofRoot.stdout).not.toContain("\u001B");
    const late = await past(here, "--since", "2h", "--json");
    expect([late.code, late.stdout.split("\n")[0]]).toEqual([1, JSON.stringify({ kind: "gap", position: ofBob.position })]);
    expect(late.stdout).toContain('"path":"/data/last"');
    for (const path of [join(here, "typo"), "/typo"])
      expect(await cluster.cfs(["watch", path, "--server", cluster.address])).toMatchObject({
        code: 1,
        stderr: expect.stringMatching(/NOT_FOUND.*typo/) as string,
      });
    for (const path of [join(here, "typo"), "/typo"])
      expect(await past(path, "--since", ofBob.position)).toMatchObject({
        code: 0,
        stderr: expect.stringContaining("typo does not exist now") as string,
      });
    await mkdir(join(here, "closed"), 0o700);
    const closed = asUser(1002, process.execPath, ...programArguments(["watch", join(here, "closed")]));
    expect(await run("setpriv", closed, { env, timeoutMs: 30_000 })).toMatchObject({
      code: 1,
      stderr: expect.stringContaining("ACCESS_DENIED") as string,
    });
  }),
);

/** It fails each third request after it has taken the events, so they come again. */
async function startReceiver() {
  const seen = { secret: "", requestCount: 0, isDown: true, lines: [] as FeedLine[] };
  const server = createServer((request, response) => {
    const answer = (body: string) => {
      const { events } = new Webhook(seen.secret).verify(body, request.headers as Record<string, string>) as { events: FeedLine[] };
      if (!seen.isDown) seen.lines.push(...events);
      response.writeHead(seen.isDown ? 302 : ++seen.requestCount % 3 === 1 ? 500 : 204, { location: "/elsewhere" }).end();
    };
    text(request).then(answer, () => response.destroy());
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const url = `http://localhost:${(server.address() as AddressInfo).port}/hook`;
  return { seen, url, [Symbol.dispose]: () => (server.close(), server.closeAllConnections()) };
}

test.skipIf(reason !== null)(
  "a watcher gets each event once, and a webhook at least once, when the coordinator dies",
  { timeout: 240_000 },
  () =>
    withNodes({ serverFlags: ["--shards", "16"] }, async (cluster) => {
      const env = cluster.environment;
      using receiver = await startReceiver();
      const { path } = await cluster.mount();
      const server = cluster.nodes.map(({ address }) => address).join(",");
      const admin = async <Reply>(...args: string[]) =>
        JSON.parse((await cluster.cfsMust(["admin", ...args, "--json", "--server", server])).stdout) as Reply;
      await mkdir(join(path, "in"));
      receiver.seen.secret = (await admin<WebhookAddReply>("webhook", "add", "one", receiver.url, "--path", join(path, "in"))).secret;
      await using watcher = await startWatch(env, 0, join(path, "in"));
      const make = (from: number) =>
        sh(env, 0, path, `for n in $(seq ${from} ${from + 59}); do mkdir in/$n; : >in/$n/f; : >outside$n; done`);
      await make(0);
      const errorOf = async () => (await admin<FeedReply>("webhook", "list")).webhooks[0]?.error;
      await expect.poll(errorOf, patiently).toBe("the receiver answers with status 302");
      receiver.seen.isDown = false;
      const coordinator = await cluster.serving();
      await Promise.all([make(60), coordinator.end("SIGKILL")]);
      await make(120);

      const all = Array.from({ length: 180 }, (_, number) => [`created /in/${number}`, `created /in/${number}/f`]).flat();
      const created = (lines: readonly FeedLine[]) => shown(lines).filter((line) => line.startsWith("created"));
      await expect.poll(() => created(watcher.lines).sort(), patiently).toEqual(all.toSorted());
      await expect.poll(() => [...new Set(created(receiver.seen.lines))], patiently).toEqual(created(watcher.lines));
      expect(created(receiver.seen.lines).length).toBeGreaterThan(all.length);
      expect((await cluster.cfs(["admin", "feed", "off", "--server", server])).stderr).toContain("webhooks need the feed");
      expect((await admin<FeedReply>("webhook", "remove", "one")).webhooks).toEqual([]);
    }),
);
