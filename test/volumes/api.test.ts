/** The HTTP API, the events, and a real NATS server. */
import { spawn } from "node:child_process";
import { connect } from "node:net";
import { freePort } from "@cfs/testkit";
import { expect, onTestFinished, test } from "vitest";
import { MiB, Site } from "./site.ts";

const patience = { timeout: 60_000 };

test("an orchestrator uses NATS and HTTP, and sees also what other processes do", async () => {
  await using site = await Site.open("cluster");
  const port = await freePort();
  spawn("nats-server", ["-a", "127.0.0.1", "-p", String(port), "--auth", "s3cret"], { env: site.env }).stderr.on(
    "data",
    (text) => (site.log += String(text)),
  );
  await expect.poll(() => site.log, patience).toContain("Server is ready");
  await site.start("--nats", `nats://s3cret@127.0.0.1:${port}`);
  const base = `http://127.0.0.1:${site.apiPort}/v1`;
  const events = await fetch(`${base}/events`);

  let heard = "";
  const nats = connect(port, "127.0.0.1").on("data", (text) => (heard += String(text)));
  onTestFinished(() => void nats.destroy());
  nats.on("error", () => nats.destroy()).write('CONNECT {"verbose":false,"auth_token":"s3cret"}\r\nSUB reply.* 1\r\nSUB ebs.events 2\r\n');
  const ask = async (verb: string, fields: object): Promise<unknown> => {
    const [body, inbox] = [JSON.stringify(fields), `reply.${heard.length}`];
    const reply = new RegExp(`MSG ${inbox} .*\r\n(.*)\r\n`);
    nats.write(`PUB ebs.${verb} ${inbox} ${body.length}\r\n${body}\r\n`);
    await expect.poll(() => heard, patience).toMatch(reply);
    return JSON.parse(reply.exec(heard)?.[1] ?? "");
  };
  const vm = { name: "db", client: "vm" };
  expect(await ask("createvolume", { name: "db", sizeBytes: MiB })).toMatchObject({ state: "available" });
  const { exportName } = (await ask("attachvolume", vm)) as { exportName: string };
  expect(await ask("mount", vm)).toMatchObject({ uri: site.uri(exportName) });
  expect(await ask("mount", { ...vm, client: "other" })).toMatchObject({ error: { code: "BUSY" } });
  expect(await ask("describevolumes", {})).toMatchObject({ volumes: [{ state: "in-use" }] });
  for (const verb of ["unmount", "detachvolume"]) expect(await ask(verb, vm)).toMatchObject({ state: "available" });

  await expect(site.api("attach", { ...vm, readOnly: true })).rejects.toThrow(/^400 .*readOnly.* is unknown/);
  await expect(site.api("create", { name: "db", sizeBytes: MiB })).rejects.toThrow(/^409/);
  await expect(site.api("constructor", {})).rejects.toThrow(/^404/);
  expect(await (await fetch(`${base}/volumes/db`)).json()).toMatchObject({ epoch: 1 });
  expect((await fetch(`${base}/volumes`, { headers: { origin: "http://example.org" } })).status).toBe(403);

  await site.volume("snapshot", "db@s");
  await expect.poll(() => heard, patience).toContain("snapshot-created");
  await site.volume("delete", "db", "--snapshots");
  let stream = "";
  for await (const part of events.body ?? []) if ((stream += String(Buffer.from(part))).includes('"deleted"')) break;
  expect(stream.match(/(?<="type":")[\w-]+/g)).toEqual(["created", "attached", "detached", "snapshot-created", "deleted"]);
  expect(await site.stop("SIGTERM")).toBe(0);
});
