/** Two S3 gateways on one server: racing writers, a slow reader, a killed upload, and a quota. */
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { type IncomingMessage, request } from "node:http";
import { type Credentials, type RawRequest, type RawResponse, wireRequest } from "@cfs/s3/testing";
import { expect, test } from "vitest";
import { patiently, type Service } from "../nfs/site.ts";
import { S3Site, send } from "./site.ts";

class Client {
  readonly gateway: Service;
  readonly #key: Credentials;

  constructor(gateway: Service, key: Credentials) {
    this.gateway = gateway;
    this.#key = key;
  }

  /** Repeats what gets 503, as every S3 client does. */
  async ask(raw: RawRequest): Promise<RawResponse> {
    for (let attempt = 1; ; attempt++) {
      const response = await send(this.gateway, this.#key, raw);
      if (response.status !== 503 || attempt === 10) return response;
    }
  }

  async put(path: string, body: string | Buffer = "", headers: Record<string, string> = {}): Promise<string> {
    const { code, status } = await this.ask({ method: "PUT", path, body, headers });
    return code ?? `${status}`;
  }

  /** The caller sends the body, and reads the response. */
  async begin(raw: RawRequest): Promise<ReturnType<typeof request>> {
    const { port } = this.gateway;
    const { method, url, headers } = await wireRequest(raw, { host: `127.0.0.1:${port}`, credentials: this.#key, signingDate: new Date() });
    return request({ host: "127.0.0.1", port, method, path: url, headers, agent: false });
  }
}

/** Each writer adds its name to a list with If-Match. A lost update would drop a name. */
async function expectNoLostUpdate(one: Client, other: Client): Promise<void> {
  const path = "/box/a/list";
  const add = async (client: Client, name: string): Promise<void> => {
    for (let now = await client.ask({ path }); !now.text.split(" ").includes(name); now = await client.ask({ path })) {
      const answer = await client.put(path, `${now.text} ${name}`, { "if-match": now.headers.etag ?? "" });
      if (answer === "200") return;
      expect(answer).toBe("PreconditionFailed");
    }
  };
  const names = Array.from({ length: 12 }, (_, index) => `n${index}`);
  await one.put(path, "start");
  await Promise.all(names.map((name, index) => add(index % 2 === 0 ? one : other, name)));
  expect((await other.ask({ path })).text.split(" ").toSorted()).toEqual([...names, "start"].toSorted());
}

/** The object is larger than what the sockets and the gateway hold for a client that waits. */
async function expectWholeRead(one: Client, other: Client): Promise<void> {
  const [path, body] = ["/box/large", randomBytes(24 << 20)];
  expect(await one.put(path, body)).toBe("200");
  const [response] = (await once((await one.begin({ path })).end(), "response")) as [IncomingMessage];
  expect(await other.put("/box/copy", "", { "x-amz-copy-source": path })).toBe("200");
  expect([await other.put(path, "new"), (await one.ask({ path })).text]).toEqual(["200", "new"]);
  expect(Buffer.concat(await response.toArray()).equals(body)).toBe(true);
  expect((await one.ask({ path: "/box/copy", headers: { range: "bytes=-5000" } })).body.equals(body.subarray(-5000))).toBe(true);
}

test("writers lose no update, readers get whole objects, and a killed upload leaves nothing", async () => {
  await using site = new S3Site();
  await site.cluster();
  const [first, second, key] = await Promise.all([site.s3(), site.s3(), site.key("--user 1000")]);
  const [one, other] = [new Client(first, key), new Client(second, key)];
  await site.admin("quota set --user 1000 --bytes 100M");
  await one.put("/box");
  expect(await one.put("/box/on-plain-drives", "x", { "x-amz-server-side-encryption": "AES256" })).toBe("InvalidRequest");
  await expectNoLostUpdate(one, other);
  await expectWholeRead(one, other);

  const headers = { "content-length": `${32 << 20}`, "x-amz-content-sha256": "UNSIGNED-PAYLOAD" };
  const upload = await one.begin({ method: "PUT", path: "/box/killed/upload", headers });
  const broken = once(upload, "error");
  await new Promise((resolve) => upload.write(Buffer.alloc(24 << 20), resolve));
  await Promise.all([first.stop("SIGKILL"), broken]);
  for (const path of ["/box/a/list", "/box/large", "/box/copy", "/box"])
    expect((await other.ask({ method: "DELETE", path })).status).toBe(204);

  await site.admin("quota set --user 1000 --bytes 1M");
  await expect.poll(() => other.put("/again"), patiently).toBe("200");
  await expect.poll(() => other.put("/again/large", Buffer.alloc(3 << 20)), patiently).toBe("QuotaExceeded");
  await other.ask({ method: "DELETE", path: "/again/large" });
  // The bytes of the killed upload leave the quota with its session.
  await site.cfs("admin", "client", "evict", `s3 gateway on 127.0.0.1:${first.port}`, "--server", site.address);
  await expect.poll(() => other.put("/again/small", Buffer.alloc(100_000)), patiently).toBe("200");

  // The session of a gateway that was only cut off ends in the same way.
  await site.cfs("admin", "client", "evict", `s3 gateway on 127.0.0.1:${second.port}`, "--server", site.address);
  await expect.poll(() => other.put("/again/small", "later"), patiently).toBe("200");
  expect((await other.ask({ path: "/again/small" })).text).toBe("later");
});
