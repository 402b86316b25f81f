/** Slow links and stores that hang, over HTTP and HTTPS, with a short limit on silence. */
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { createServer } from "node:http";
import type { IncomingMessage, ServerResponse } from "node:http";
import { createServer as createTlsServer } from "node:https";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeAll, describe, expect, test, vi } from "vitest";
import type { TestContext } from "vitest";
import { S3Store } from "./index.ts";

const timeoutMs = 900;
const directory = mkdtempSync(join(tmpdir(), "cfs-slow-"));
const [key, cert] = [join(directory, "key"), join(directory, "cert")];
const stored = { "x-amz-server-side-encryption": "aws:kms" };

beforeAll(() => {
  const request = "req -x509 -newkey ed25519 -nodes -subj /CN=store -addext subjectAltName=IP:127.0.0.1".split(" ");
  execFileSync("openssl", [...request, "-keyout", key, "-out", cert], { stdio: "ignore", timeout: 20_000 });
  for (const name of Object.keys(process.env)) if (/^AWS_|_proxy$/i.test(name)) vi.stubEnv(name, undefined);
  vi.stubEnv("AWS_CA_BUNDLE", cert).stubEnv("AWS_EC2_METADATA_DISABLED", "true");
});
afterAll(() => {
  vi.unstubAllEnvs();
  rmSync(directory, { recursive: true });
});

async function open(
  scheme: string,
  context: TestContext,
  serve: (request: IncomingMessage, response: ServerResponse) => unknown,
  limitMs = timeoutMs,
) {
  const server = scheme === "http" ? createServer() : createTlsServer({ key: readFileSync(key), cert: readFileSync(cert) });
  await once(server.on("request", serve).listen(0, "127.0.0.1"), "listening");
  const endpoint = `${scheme}://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const credentials = { accessKeyId: "own", secretAccessKey: "own" };
  const store = await S3Store.open({ url: "s3://bucket", endpoint, region: "here", credentials, timeoutMs: limitMs });
  context.onTestFinished(() => {
    store.close();
    server.close().closeAllConnections();
  });
  return { server, store };
}

describe.concurrent.each(["http", "https"])("over %s", (scheme) => {
  test("a slow upload ends, although the kernel hides it for longer than the limit", async (context) => {
    const takenBytes: number[] = [];
    const { store } = await open(scheme, context, async (request, response) => {
      let bytes = 0;
      for await (const chunk of request as AsyncIterable<Buffer>) {
        bytes += chunk.length;
        await sleep(chunk.length / 1_000);
      }
      takenBytes.push(bytes);
      response.writeHead(200, stored).end();
    });
    await store.put("a", new Uint8Array(3 << 20));
    expect(takenBytes).toEqual([3 << 20]);
  });

  test("a store that hangs is given up, and only cheap requests are repeated", async (context) => {
    const seen: string[] = [];
    const { store } = await open(scheme, context, (request, response) => {
      const name = /\/bucket\/([\w-]+)/.exec(request.url ?? "")?.[1] ?? "";
      seen.push(name);
      if (name === "taken") request.resume();
      if (name === "half") response.writeHead(200, { "content-length": 2 }).write("a");
    });
    const calls = [
      store.put("unread", new Uint8Array(16 << 20)),
      store.put("taken", new Uint8Array(2 << 20)),
      store.get("half"),
      store.get("small"),
    ];
    await Promise.all(calls.map((call) => expect(call).rejects.toThrow(/UNREACHABLE.*no byte has moved/)));
    expect(seen.sort()).toEqual(["half", "small", "small", "small", "taken", "unread"]);
  });

  test("a refusal arrives before the body, and close ends a request", async (context) => {
    const { server, store } = await open(scheme, context, () => store.close());
    server.on("checkContinue", (_, response) => response.writeHead(403).end("<Error><Code>AccessDenied</Code></Error>"));
    await expect(store.put("a", new Uint8Array(4 << 20))).rejects.toThrow("ACCESS_DENIED");
    await expect(store.get("a")).rejects.toThrow("is closed");
  });
});

// The store accepts one connection in each turn of this loop, which the tests above make long.
describe.each(["http", "https"])("alone over %s", (scheme) => {
  test("slow downloads end, also those that wait for a connection", async (context) => {
    let count = 0;
    const limitMs = 5_000;
    const { store } = await open(
      scheme,
      context,
      async (_, response) => {
        const pauseMs = ++count <= 50 ? limitMs / 9 : 0;
        response.writeHead(200, { "content-length": 12 });
        for (const letter of "twelve bytes") await sleep(pauseMs, response.write(letter));
        response.end();
      },
      limitMs,
    );
    const all = await Promise.all(Array.from({ length: 52 }, () => store.get("a")));
    expect(new Set(all.map((bytes) => Buffer.from(bytes ?? []).toString()))).toEqual(new Set(["twelve bytes"]));
  });
});
