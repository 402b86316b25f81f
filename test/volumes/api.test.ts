/** The HTTP API, the events, and a real NATS server. */
import { spawn } from "node:child_process";
import { readdirSync } from "node:fs";
import { connect } from "node:net";
import { freePort } from "@cfs/testkit";
import { expect, onTestFinished, test } from "vitest";
import { MiB, Site } from "./site.ts";

const patience = { timeout: 60_000 };

async function startNats(site: Site) {
  const port = await freePort();
  spawn("nats-server", ["-a", "127.0.0.1", "-p", String(port), "--auth", "s3cret"], { env: site.env }).stderr.on(
    "data",
    (text) => (site.log += String(text)),
  );
  await expect.poll(() => site.log, patience).toContain("Server is ready");
  const bus = { url: `nats://s3cret@127.0.0.1:${port}`, heard: "" };
  const nats = connect(port, "127.0.0.1").on("data", (text) => (bus.heard += String(text)));
  onTestFinished(() => void nats.destroy());
  nats.on("error", () => nats.destroy()).write('CONNECT {"verbose":false,"auth_token":"s3cret"}\r\nSUB reply.* 1\r\nSUB ebs.events 2\r\n');
  const ask = async (verb: string, fields: object): Promise<unknown> => {
    const [body, inbox] = [JSON.stringify(fields), `reply.${bus.heard.length}`];
    const reply = new RegExp(`MSG ${inbox} .*\r\n(.*)\r\n`);
    nats.write(`PUB ebs.${verb} ${inbox} ${body.length}\r\n${body}\r\n`);
    await expect.poll(() => bus.heard, patience).toMatch(reply);
    return JSON.parse(reply.exec(bus.heard)?.[1] ?? "");
  };
  return { bus, ask };
}

test("an orchestrator uses NATS and HTTP, and sees also what other processes do", async () => {
  await using site = await Site.open("cluster");
  const { bus, ask } = await startNats(site);
  await site.start("--nats", bus.url);
  const base = `http://127.0.0.1:${site.apiPort}/v1`;
  const events = await fetch(`${base}/events`);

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
  await expect.poll(() => bus.heard, patience).toContain("snapshot-created");
  await site.volume("delete", "db", "--snapshots");
  let stream = "";
  for await (const part of events.body ?? []) if ((stream += String(Buffer.from(part))).includes('"deleted"')) break;
  expect(stream.match(/(?<="type":")[\w-]+/g)).toEqual(["created", "attached", "detached", "snapshot-created", "deleted"]);
  expect(await site.stop("SIGTERM")).toBe(0);
});

test.for([null, "node1"])("Hive mounts, unmounts and deletes volumes, with the node %s", async (node) => {
  await using site = await Site.open("memory");
  const { bus, ask } = await startNats(site);
  site.env["HOME"] = site.base;
  await site.start("--nats", bus.url, "--hive=~/sockets", ...(node === null ? [] : ["--hive-node", node]));
  const hive = (verb: string, Name: unknown): Promise<unknown> =>
    ask(node === null ? verb : `${node}.${verb}`, { Name, VolType: "gp3", Boot: true, NBDURI: "", DeviceName: "" });
  const mount = async (name: string): Promise<string> => ((await hive("mount", name)) as { URI: string }).URI;
  const io = (uri: string, command: string): Promise<string> => site.must("qemu-io", "-f", "raw", "-c", command, uri);
  const failure = (text: string): object => ({ Error: expect.stringContaining(text) as unknown });

  for (const name of ["a", "b"]) await ask("createvolume", { name, sizeBytes: MiB });
  const [a, b] = [await mount("a"), await mount("b")];
  expect(a).toContain(`nbd:unix:${site.path("sockets")}/`);
  expect(await hive("mount", "a")).toMatchObject({ URI: a, Mounted: true, Error: "" });
  await io(a, "write -P 7 0 4k");
  await io(b, "read -P 0 0 4k");
  await expect(io(`${a}:exportname=b/ro`, "read 0 4k")).rejects.toThrow("one volume");
  expect(await ask("mount", { name: "a", client: "vm" })).toMatchObject({ error: { code: "BUSY" } });
  expect(await ask("sync", { Volume: "a" })).toEqual({ Volume: "a", Synced: true, Error: "" });
  expect(await ask("delete", { Volume: "a" })).toMatchObject({ Success: false, ...failure("BUSY") });
  expect(await ask("delete", { Volume: "a@snapshot" })).toMatchObject({ Success: false, ...failure("not a valid name") });
  expect(await ask("sync", { Volume: "none" })).toMatchObject({ Synced: false, ...failure("no volume none") });
  expect(await hive("mount", "none")).toMatchObject({ URI: "", Mounted: false, ...failure("no volume none") });
  expect(await hive("mount", 7)).toMatchObject(failure("must be a string"));

  const snapshot = (Volume: string, SnapshotID?: string): Promise<unknown> => ask(`snapshot.${Volume}`, { Volume, SnapshotID });
  await io(b, "write -P 8 0 4k");
  expect(await snapshot("b", "snap-1")).toEqual({ Volume: "b", SnapshotID: "snap-1", Success: true, Error: "" });
  await io(b, "write -P 9 0 4k");
  await site.must("qemu-io", "-r", "-f", "raw", "-c", "read -P 8 0 4k", site.uri("b@snap-1"));
  expect(await snapshot("b", "snap-1")).toMatchObject({ Success: false, ...failure("EXISTS") });
  expect(await snapshot("b")).toMatchObject({ Success: false, ...failure("must be a string") });
  expect(await snapshot("no.such", "snap-2")).toMatchObject({ Success: false, ...failure("no volume no.such") });

  expect(await hive("unmount", "a")).toEqual({ Volume: "a", Mounted: false, Error: "" });
  await io(await mount("a"), "read -P 7 0 4k");
  await expect(io(a, "read 0 4k")).rejects.toThrow("No such file");
  await hive("unmount", "a");
  for (let round = 0; round < 2; round++) expect(await ask("delete", { Volume: "a" })).toEqual({ Volume: "a", Success: true, Error: "" });
  expect(await ask("describevolumes", {})).toMatchObject({ volumes: [{ name: "b", state: "in-use" }] });
  expect(await site.stop("SIGTERM")).toBe(0);
  expect(readdirSync(site.path("sockets"))).toEqual([]);
});
