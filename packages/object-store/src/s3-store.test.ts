/** What stores answer that the two test servers do not. */
import { execFileSync } from "node:child_process";
import dns from "node:dns";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { createServer as createTlsServer } from "node:https";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { S3Store } from "./index.ts";

test("rotated keys, the region, SSE-KMS, a 404 for a DELETE, and hints", async () => {
  const directory = mkdtempSync(join(tmpdir(), "cfs-keys-"));
  const file = join(directory, "credentials");
  const env = {
    AWS_SHARED_CREDENTIALS_FILE: file,
    AWS_CONFIG_FILE: join(directory, "none"),
    AWS_EC2_METADATA_DISABLED: "true",
    AWS_DEFAULT_REGION: "here",
  };
  for (const name of Object.keys(process.env)) if (name.startsWith("AWS_")) vi.stubEnv(name, undefined);
  for (const [name, value] of Object.entries(env)) vi.stubEnv(name, value);
  let key = "";
  const rotate = (next: string): void => writeFileSync(file, `[default]\naws_access_key_id = ${(key = next)}\naws_secret_access_key = x\n`);
  rotate("first");
  let failure: readonly [number, string] = [404, "NoSuchKey"];
  await using server = createServer((request, response) => {
    request.resume().on("end", () => {
      const isKnown = new RegExp(`=${key}/\\d+/here/`).test(request.headers.authorization ?? "");
      const [status, code] = isKnown ? failure : [403, "InvalidAccessKeyId"];
      if (isKnown && request.method === "PUT") response.writeHead(200, { etag: "other", "x-amz-server-side-encryption": "aws:kms" }).end();
      else response.writeHead(status).end(`<Error><Code>${code}</Code></Error>`);
    });
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  const store = await S3Store.open({ url: "s3://bucket", endpoint: `http://127.0.0.1:${(server.address() as AddressInfo).port}` });
  onTestFinished(() => {
    store.close();
    vi.unstubAllEnvs();
    rmSync(directory, { recursive: true });
  });

  await store.delete("a");
  for (const sizeBytes of [1, 2 << 20]) {
    rotate(`key${sizeBytes}`);
    await store.put("a", new Uint8Array(sizeBytes));
  }
  for (const [status, name, code, hint] of [
    [404, "NoSuchBucket", "NOT_FOUND", "create it"],
    [400, "ExpiredToken", "ACCESS_DENIED", "renew"],
    [400, "XMinioAdminBucketQuotaExceeded", "NO_SPACE", "quota"],
    [403, "QuotaExceeded", "NO_SPACE", "quota"],
    [403, "AccessDenied", "ACCESS_DENIED", "s3:ListBucket"],
  ] as const) {
    failure = [status, name];
    await expect(store.delete("a")).rejects.toMatchObject({ code, details: { next: expect.stringContaining(hint) as unknown } });
  }
});

test("a store with HTTPS, an own authority and a virtual host, behind a proxy, with a profile", async () => {
  const directory = mkdtempSync(join(tmpdir(), "cfs-https-"));
  const [key, cert, keys] = [join(directory, "key"), join(directory, "cert"), join(directory, "keys")];
  const request = "req -x509 -newkey ed25519 -nodes -subj /CN=store -addext subjectAltName=DNS:bucket.store.localhost".split(" ");
  execFileSync("openssl", [...request, "-keyout", key, "-out", cert], { stdio: "ignore", timeout: 20_000 });
  writeFileSync(keys, "[own]\naws_access_key_id = OWN\naws_secret_access_key = x\n");
  const seen: string[] = [];
  const server = createTlsServer({ key: readFileSync(key), cert: readFileSync(cert) }, (asked, response) => {
    seen.push(`${asked.url} ${asked.headers.authorization}`);
    asked.resume().on("end", () => response.writeHead(200, { "x-amz-server-side-encryption": "aws:kms" }).end());
  });
  const proxy = createServer().on("connect", ({ url }, socket) => {
    seen.push(String(url));
    socket.write("HTTP/1.1 200 OK\r\n\r\n");
    server.emit("connection", socket);
  });
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  const { port } = proxy.address() as AddressInfo;
  for (const name of Object.keys(process.env)) if (/^AWS_|_proxy$/i.test(name)) vi.stubEnv(name, undefined);
  const env = {
    AWS_SHARED_CREDENTIALS_FILE: keys,
    AWS_CONFIG_FILE: keys,
    AWS_EC2_METADATA_DISABLED: "true",
    AWS_CA_BUNDLE: cert,
    HTTPS_PROXY: `127.0.0.1:${port}`,
  };
  for (const [name, value] of Object.entries(env)) vi.stubEnv(name, value);
  const options = { url: "s3://bucket", endpoint: `https://{bucket}.store.localhost:${port}`, region: "there", profile: "own" };
  const store = await S3Store.open(options);
  onTestFinished(() => {
    store.close();
    proxy.close();
    vi.unstubAllEnvs();
    rmSync(directory, { recursive: true });
  });
  await store.put("a", new Uint8Array(4 << 20));
  expect(seen).toEqual([`bucket.store.localhost:${port}`, expect.stringMatching(/^\/a\b.*=OWN\/\d+\/there\//)]);

  // A client that goes around the proxy looks up the name of the store.
  const lookup = vi.spyOn(dns, "lookup").mockImplementation((...args: unknown[]) => {
    process.nextTick(args.at(-1) as (error: Error) => void, new Error("it went directly"));
  });
  onTestFinished(() => lookup.mockRestore());
  for (const [direct, isProxied] of [
    ["other.localhost, store.localhost", false],
    ["bucket.store.localhost", false],
    [".store.localhost", false],
    ["*", false],
    ["ore.localhost", true],
  ] as const) {
    vi.stubEnv("NO_PROXY", direct);
    const other = await S3Store.open(options);
    const way = await other.put("a", new Uint8Array(1)).then(() => "proxy", String);
    other.close();
    expect(way, direct).toMatch(isProxied ? /^proxy$/ : /it went directly/);
  }
});
