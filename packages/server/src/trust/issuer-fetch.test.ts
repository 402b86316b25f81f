/** Needs openssl. The ways to an issuer whose certificate is from an intermediate authority. */
import { execFile, execFileSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempDisposableSync, readFileSync } from "node:fs";
import { createServer as createProxy } from "node:http";
import { createServer } from "node:https";
import { connect } from "node:net";
import type { AddressInfo, Server } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pipeline } from "node:stream";
import { promisify } from "node:util";
import { afterAll, expect, onTestFinished, test, vi } from "vitest";
import { fetchFromIssuer } from "./issuer-fetch.ts";

/** No proxy is asked for 127.0.0.1. */
const host = "127.0.0.2";
const folder = mkdtempDisposableSync(join(tmpdir(), "issuer-"));
afterAll(() => folder.remove());
for (const [name, signer] of [["root"], ["ca", "root"], ["web", "ca"]]) {
  const words = `req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout ${name}.key -out ${name}.crt -subj /CN=${name}`;
  const signed = signer === undefined ? [] : ["-CA", `${signer}.crt`, "-CAkey", `${signer}.key`];
  execFileSync("openssl", [...words.split(" "), ...signed, "-addext", `subjectAltName=IP:${host}`], { cwd: folder.path, stdio: "ignore" });
}
const pem = (name: string): string => readFileSync(join(folder.path, name), "utf8");
const newIssuer = (): Server => createServer({ key: pem("web.key"), cert: pem("web.crt") + pem("ca.crt") }, (_, out) => out.end("keys"));

async function portOf(server: Server): Promise<number> {
  await once(server.listen(0, host), "listening");
  onTestFinished(() => void server.close());
  return (server.address() as AddressInfo).port;
}

test("a request goes by the proxy, unless that is not wanted or gives no tunnel", async () => {
  const [port, state] = [await portOf(newIssuer()), { count: 0, isRefusing: false }];
  // Only the proxy leads from this port to the issuer.
  const hidden = await portOf(createProxy().on("connection", (socket) => socket.destroy()));
  const proxy = createProxy().on("connect", (_, socket) => {
    state.count++;
    if (state.isRefusing) return void socket.on("error", () => undefined).end("HTTP/1.1 403 No\r\n\r\n");
    socket.write("HTTP/1.1 200 OK\r\n\r\n");
    pipeline(socket, connect(port, host), socket, () => undefined);
  });
  onTestFinished(() => void vi.unstubAllEnvs());
  vi.stubEnv("https_proxy", `user:password@${host}:${await portOf(proxy)}`).stubEnv("no_proxy", "other.test");
  const get = (at: number, ca = pem("ca.crt")): Promise<string> =>
    fetchFromIssuer({ after: () => () => undefined }, new URL(`https://${host}:${at}`), { ca }).then(({ text }) => text, String);
  expect([await get(hidden), await get(hidden, "")]).toEqual(["keys", expect.stringMatching(/issuer.cert/i)]);
  state.isRefusing = true;
  expect([await get(port), await get(hidden)]).toEqual(["keys", expect.stringMatching(/^(?!.*password).*HTTPS_PROXY \(403\)/)]);
  vi.stubEnv("no_proxy", host);
  expect([await get(port), state.count]).toEqual(["keys", 4]);
});

test("the authorities of the machine count", async () => {
  const script = `const { fetchFromIssuer } = await import(${JSON.stringify(join(import.meta.dirname, "issuer-fetch.ts"))});
    const url = new URL("https://${host}:${await portOf(newIssuer())}");
    console.log((await fetchFromIssuer({ after: () => () => {} }, url, { ca: "" })).text);`;
  const env = { SSL_CERT_FILE: join(folder.path, "root.crt") };
  expect((await promisify(execFile)(process.execPath, ["--conditions=cfs-source", "-e", script], { env })).stdout).toBe("keys\n");
});
