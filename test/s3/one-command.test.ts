/** `cfs server start --s3 ADDRESS`, as real processes. */
import { hash } from "node:crypto";
import { once } from "node:events";
import { readdir, readFile, rename, writeFile } from "node:fs/promises";
import { request } from "node:http";
import type { IncomingMessage } from "node:http";
import { createServer } from "node:net";
import { join } from "node:path";
import { wireRequest } from "@cfs/s3/testing";
import { freePort } from "@cfs/testkit";
import { expect, test } from "vitest";
import { patiently } from "../nfs/site.ts";
import type { Service } from "../nfs/site.ts";
import { firstKey, get, HostedSite, put } from "./hosted-site.ts";
import { send } from "./site.ts";

function gatewayPids({ log }: Service): number[] {
  return Array.from(log.matchAll(/the S3 gateway serves.*"pid":(\d+)/g), ([, pid]) => Number(pid));
}

test("the gateway comes back after a kill, ends with its server, and takes its key from each start", async () => {
  await using site = new HostedSite();
  site.env["CFS_S3_USER"] = "1000";
  const server = await site.serve("start", "--shards", "2");
  expect(JSON.parse(server.output)).toMatchObject({ s3: `http://127.0.0.1:${server.port}` });
  expect((await put(server, "a", "text")).status).toBe(200);
  // A cluster without named keys takes those of clients.
  const [prefix, key] = ["x-amz-server-side-encryption-customer", "k".repeat(32)];
  const own = { [`${prefix}-algorithm`]: "AES256", [`${prefix}-key`]: btoa(key), [`${prefix}-key-md5`]: hash("md5", key, "base64") };
  expect([(await put(server, "own", "text", own)).status, await get(server, "own")]).toEqual([200, "InvalidRequest"]);
  const [pid = NaN] = gatewayPids(server);
  expect(await readFile(`/proc/${pid}/environ`, "utf8")).not.toContain(firstKey.secretAccessKey);
  process.kill(pid, "SIGKILL");
  await expect.poll(() => get(server, "a"), patiently).toBe("text");
  await server.stop("SIGKILL");
  await expect.poll(() => get(server, "a"), patiently).toBe("ECONNREFUSED");

  const [file, credentials] = [join(site.base, "secret"), { ...firstKey, secretAccessKey: "the-second-secret" }];
  await writeFile(file, `${credentials.secretAccessKey}\n`);
  Object.assign(site.env, { CFS_S3_SECRET_KEY: "", CFS_S3_SECRET_KEY_FILE: file });
  await server.start();
  expect([await get(server, "a"), await get(server, "a", credentials)]).toEqual(["SignatureDoesNotMatch", "text"]);

  // Ctrl-C reaches both processes, in the middle of an upload.
  const host = `127.0.0.1:${server.port}`;
  const { headers, url } = await wireRequest(
    { method: "PUT", path: "/box/b", body: "late" },
    { host, credentials, signingDate: new Date() },
  );
  const upload = request(`http://${host}${url}`, { method: "PUT", headers: { ...headers, expect: "100-continue" }, agent: false });
  await once(upload, "continue");
  process.kill(gatewayPids(server).at(-1) ?? NaN, "SIGINT");
  const stopped = server.stop("SIGINT");
  await expect.poll(() => get(server, "a"), patiently).toBe("ECONNREFUSED");
  const [answer] = (await once(upload.end("late"), "response")) as [IncomingMessage];
  expect([answer.resume().statusCode, await stopped]).toEqual([200, 0]);
  expect(server.log.match(/gateway is down/g)).toHaveLength(1);
  expect(server.log + server.output).not.toMatch(/first\+secret|second-secret/);
});

test("the command makes its folder once, and the S3 port says whether the cluster answers", async () => {
  await using site = new HostedSite();
  const [data, port, listen] = [join(site.base, "new/d1"), await freePort(), await freePort()];
  const words = ["server", "start", "--data", data, "--listen", `127.0.0.1:${listen}`, "--shards", "1", "--no-index", "--s3", `${port}`];
  const server = await site.start([...words, "--json"], port);
  expect((JSON.parse(server.output) as { dashboard: string }).dashboard).toMatch(/^http:..127.0.0.1:\d+.dashboard.#./);
  const paths = ["/healthz", "/minio/health/ready", "/minio/health/cluster", "/minio/health/live"];
  const health = (): Promise<number[]> => Promise.all(paths.map(async (path) => (await send(server, null, { path })).status));
  expect([await health(), (await send(server, null, { path: "/minio/health/other" })).status]).toEqual([[200, 200, 200, 200], 404]);
  // A bucket keeps such a name.
  await send(server, firstKey, { method: "PUT", path: "/minio" });
  await send(server, firstKey, { method: "PUT", path: "/minio/health/live", body: "mine" });
  expect((await send(server, firstKey, { path: "/minio/health/live" })).text).toBe("mine");
  process.kill(server.pid, "SIGSTOP");
  try {
    await expect.poll(health, patiently).toEqual([503, 503, 503, 200]);
  } finally {
    process.kill(server.pid, "SIGCONT");
  }
  await expect.poll(health, patiently).toEqual([200, 200, 200, 200]);
  await server.stop();

  await rename(join(site.base, "new"), join(site.base, "away"));
  await expect(site.cfs(...words)).rejects.toThrow(/a server has had its data there[^]*mount the disk/);
  expect(await readdir(site.base)).not.toContain("new");
});

test("a port in use or a wrong certificate fails before the drives are touched", async () => {
  await using site = new HostedSite();
  const port = await freePort();
  await using other = createServer().listen(port, "127.0.0.1");
  await once(other, "listening");
  const start = (...flags: string[]) => site.cfs("server", "start", "--data", site.directory("drive"), "--s3", `${port}`, ...flags);
  await expect(start()).rejects.toThrow(/another program listens[^]*another address for --s3/);
  await expect(start("--listen", `${port}`)).rejects.toThrow("a port of its own");
  await expect(start("--s3-tls-cert", "none", "--s3-tls-key", "none")).rejects.toThrow("HTTPS cannot use");
  expect(await readdir(site.directory("drive"))).toEqual([]);
});

test("a server of a cluster reads HTTPS and metrics from its file, and a shutdown ends both", async () => {
  await using site = new HostedSite();
  await site.isolate();
  const [config, cert] = [join(site.base, "server.yaml"), join(site.base, "s3.crt")];
  const words = "req -x509 -newkey ed25519 -nodes -subj /CN=s3 -addext subjectAltName=IP:127.0.0.1".split(" ");
  await site.must("openssl", ...words, "-out", cert, "-keyout", join(site.base, "s3.key"));
  await writeFile(config, "shards: 2\nindex: false\ns3: 9000\ns3TlsCert: s3.crt\ns3TlsKey: s3.key\ns3Http: 9001\n");
  const server = await site.start(["server", "init", "--config", config, "--data", site.directory("drive")], 9000);
  await expect.poll(() => server.output, patiently).toContain("S3 is at https://127.0.0.1:9000");
  expect(await site.must("curl", "-sS", "--cacert", cert, "https://127.0.0.1:9000/box")).toContain("AccessDenied");
  expect(await site.must("curl", "-sS", "http://127.0.0.1:9001/metrics")).toMatch(/^cfs_s3_encrypted_bytes_total.* 0$/m);
  await site.cfs("admin", "shutdown");
  for (const pid of [server.pid, ...gatewayPids(server)])
    await expect.poll(async () => (await readdir("/proc")).includes(`${pid}`), patiently).toBe(false);
});
