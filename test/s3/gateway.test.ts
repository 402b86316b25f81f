/**
 * Needs root and FUSE. Two S3 gateways and a mount on one server. One test has three servers, of
 * which only one has the secret of the authority.
 */
import { randomBytes, X509Certificate } from "node:crypto";
import { once } from "node:events";
import { mkdir, readdir, readFile, rename, stat, symlink, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { connect } from "node:tls";
import { systemRandom } from "@cfs/core";
import type { Credentials, RawResponse } from "@cfs/s3/testing";
import { freePort, whyNoMounts } from "@cfs/testkit";
import { createAuthority } from "@cfs/trust";
import { expect, test } from "vitest";
import { patiently } from "../nfs/site.ts";
import type { Service } from "../nfs/site.ts";
import { S3Site, send } from "./site.ts";

const why = whyNoMounts();
if (why !== null) console.warn(`skipped: ${why}`);

const metricsAt = async (address: string): Promise<string> => (await fetch(`http://${address}/metrics`)).text();
const outcome = ({ status, code }: RawResponse): string => code ?? `${status}`;

/** Repeats what gets 503, as every S3 client does: a loaded server may be late with the keys. */
function clientOf(gateway: Service, key: Credentials) {
  const ask = async (method: string, path: string, body?: string | Buffer, headers = {}): Promise<RawResponse> => {
    for (let attempt = 1; ; attempt++) {
      const response = await send(gateway, key, { method, path, headers, ...(body !== undefined && { body }) });
      if (response.status !== 503 || attempt === 10) return response;
    }
  };
  return {
    put: async (path: string, body?: string | Buffer, headers = {}) => outcome(await ask("PUT", path, body, headers)),
    get: (path: string) => ask("GET", path),
    text: (path: string) => ask("GET", path).then(({ code, text }) => code ?? text),
  };
}

type Client = ReturnType<typeof clientOf>;

async function expectAgreement(one: Client, other: Client, bucket: string): Promise<void> {
  expect([await one.put("/photos"), await other.text("/photos/a/b")]).toEqual(["200", "NoSuchKey"]);
  expect([await one.put("/photos/a/b", "first"), await other.text("/photos/a/b")]).toEqual(["200", "first"]);
  expect(await readFile(join(bucket, "a/b"), "utf8")).toBe("first");
  expect(await stat(join(bucket, "a/b"))).toMatchObject({ uid: 1000, gid: 100 });
  expect([await other.put("/photos/a/b", "second"), await one.text("/photos/a/b")]).toEqual(["200", "second"]);
  expect(await readFile(join(bucket, "a/b"), "utf8")).toBe("second");
  await writeFile(join(bucket, "a/b"), "from the mount");
  expect([await one.text("/photos/a/b"), await other.text("/photos/a/b")]).toEqual(["from the mount", "from the mount"]);
  await writeFile(join(bucket, "private"), "of root", { mode: 0o600 });
  expect(await one.text("/photos/private")).toBe("AccessDenied");
}

async function expectOneWinner(clients: readonly [Client, Client]): Promise<void> {
  for (let round = 0; round < 6; round++) {
    // In every second round they also race for the directory.
    const path = round % 2 === 0 ? `/photos/lock${round}` : `/photos/race${round}/lock`;
    const answers = await Promise.all(clients.map((client, index) => client.put(path, `${index}`, { "if-none-match": "*" })));
    expect(answers.toSorted()).toEqual(["200", expect.stringMatching(/^(?:PreconditionFailed|ConditionalRequestConflict)$/)]);
    for (const client of clients) expect(await client.text(path)).toBe(`${answers.indexOf("200")}`);
  }
}

async function expectConfined(team: Client, mnt: string): Promise<void> {
  expect([await team.text("/photos/a/b"), await team.put("/photos"), await team.put("/photos/own", "x")]).toEqual([
    "NoSuchBucket",
    "200",
    "200",
  ]);
  expect(await readFile(join(mnt, "a/buckets/photos/own"), "utf8")).toBe("x");
  await expect.poll(() => team.put("/photos/large", Buffer.alloc(3 << 20)), patiently).toBe("QuotaExceeded");
  await rename(join(mnt, "a/buckets"), join(mnt, "a/old"));
  await symlink("../buckets", join(mnt, "a/buckets"));
  expect(await team.text("/photos/a/b")).toBe("AccessDenied");
}

test.skipIf(why !== null)("gateways and a mount agree, keys are confined and end, and answered objects survive kill -9", async () => {
  await using site = new S3Site();
  const { server, restart } = await site.cluster();
  const http = `127.0.0.1:${await freePort()}`;
  const [first, second, mnt] = await Promise.all([site.s3(["--http", http, "--log-level", "debug"]), site.s3(), site.mount()]);
  await mkdir(join(mnt, "a"));
  await site.admin("tenant create a --path /a");
  const [key, teamKey] = await Promise.all([
    site.key("--user 1000 --group 100"),
    site.key("--user 0 --tenant a"),
    site.admin("quota set --path /a --bytes 1M"),
  ]);
  const [one, other] = [clientOf(first, key), clientOf(second, key)];
  await expectAgreement(one, other, join(mnt, "buckets/photos"));
  await expectOneWinner([one, other]);
  await expectConfined(clientOf(first, teamKey), mnt);

  await site.admin(`key revoke ${teamKey.accessKeyId}`);
  for (const gateway of [first, second])
    await expect.poll(() => clientOf(gateway, teamKey).text("/"), patiently).toBe("InvalidAccessKeyId");
  const metrics = await metricsAt(http);
  expect(metrics).toMatch(/^cfs_s3_keys 1$/m);
  const [audit, events] = (await Promise.all([site.admin("audit"), site.admin("events")])).map((reply) => JSON.stringify(reply));
  for (const did of ["create access key", "get access keys", "revoke access key"]) expect(audit).toContain(did);
  const written = [metrics, audit, events, server.log, first.log, first.output].join();
  for (const { secretAccessKey } of [key, teamKey]) expect(written).not.toContain(secretAccessKey);
  expect([await second.stop(), await site.cfs("umount", mnt)]).toEqual([0, expect.any(String)]);

  const objects = new Map([10, 100_000, 3 << 20].map((sizeBytes) => [`/photos/new/${sizeBytes}`, randomBytes(sizeBytes)]));
  expect(await Promise.all([...objects].map(([path, body]) => one.put(path, body)))).toEqual(["200", "200", "200"]);
  await Promise.all([first.stop("SIGKILL"), server.stop("SIGKILL")]);
  await restart();
  await first.start();
  for (const [path, body] of objects) expect((await one.get(path)).body.equals(body), path).toBe(true);
});

async function expectHttps(site: S3Site): Promise<void> {
  const pair = await createAuthority(systemRandom(), "c".repeat(32), Math.floor(Date.now() / 1000));
  const [cert, key] = [join(site.base, "s3.crt"), join(site.base, "s3.key")];
  await Promise.all([writeFile(cert, pair.certificate), writeFile(key, pair.key)]);
  await expect(site.s3(["--tls-cert", key, "--tls-key", cert])).rejects.toThrow("HTTPS cannot use");
  const gateway = await site.s3(["--tls-cert", cert, "--tls-key", key]);
  const socket = connect({ host: "127.0.0.1", port: gateway.port, rejectUnauthorized: false });
  await once(socket, "secureConnect");
  expect(socket.getPeerX509Certificate()?.fingerprint256).toBe(new X509Certificate(pair.certificate).fingerprint256);
  socket.destroy();
  expect(await gateway.stop()).toBe(0);
}

test.skipIf(why !== null)("keys work with any coordinator, for the right machines only, and not without a cluster", async () => {
  await using site = new S3Site();
  const { server, restart } = await site.cluster();
  const token = async (flags: string): Promise<string[]> => [
    "--token",
    (await site.admin<{ token: string }>(`token create ${flags}`)).token,
  ];
  const others: Service[] = [];
  for (const name of ["n2", "n3"]) {
    const port = await freePort();
    const flags = [...(await token("--node")), "--data", site.directory(`${name}/drive`), "--listen", `127.0.0.1:${port}`];
    others.push(await site.start(["server", "join", ...flags], port, [`HOME=${site.directory(name)}`]));
  }
  for (const other of others) await expect.poll(() => other.log, patiently).toContain("this node serves");
  await expect
    .poll(async () => JSON.stringify(await site.admin("node list")).match(/votes/gi)?.length, patiently)
    .toBeGreaterThanOrEqual(2);
  await expectHttps(site);
  await expect(site.s3(await token("--client"), site.directory("plain"))).rejects.toThrow("lacks the grant root");

  const mnt = await site.mount();
  await mkdir(join(mnt, "a"));
  await site.admin("tenant create a --path /a");
  const [key, teamKey] = [await site.key("--user 1000"), await site.key("--user 1000 --tenant a")];
  const own = await site.s3(await token("--client --grant root --tenant a"), site.directory("team"));
  expect([await clientOf(own, key).text("/"), await clientOf(own, teamKey).put("/team")]).toEqual(["InvalidAccessKeyId", "200"]);
  expect(await readdir(join(mnt, "a/buckets"))).toContain("team");

  await server.stop("SIGKILL");
  expect(await clientOf(own, teamKey).put("/team/after", "a fail-over")).toBe("200");
  const again = await restart();
  await expect.poll(() => again.log, patiently).toContain("this node serves");
  const reader = await site.key("--user 1000 --tenant a --read-only");
  // Only the first server can issue a certificate.
  await (await site.s3(await token("--client --grant root"), site.directory("shared"))).stop();
  site.address = `127.0.0.1:${others[0]?.port}`;
  const http = `127.0.0.1:${await freePort()}`;
  const shared = await site.s3(["--http", http], site.directory("shared"));
  await expect.poll(() => clientOf(shared, reader).text("/team/after"), patiently).toBe("a fail-over");
  expect(await clientOf(shared, reader).put("/team/no", "x")).toBe("AccessDenied");

  await site.cfs("umount", mnt);
  // The server that is left has the list, and no majority.
  for (const other of others) await other.stop("SIGKILL");
  const ageSec = async (): Promise<number> => Number(/^cfs_s3_keys_age_seconds (.*)$/m.exec(await metricsAt(http))?.[1]);
  await expect.poll(ageSec, patiently).toBeGreaterThan(4);
  expect(outcome(await send(shared, reader, { path: "/team/after" }))).toBe("ServiceUnavailable");
});
