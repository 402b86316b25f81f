/** HTTPS, and a new certificate without a restart. */
import { execFileSync } from "node:child_process";
import { Agent } from "node:https";
import { PutObjectCommand } from "@aws-sdk/client-s3";
import { expect, test } from "vitest";
import { MapService } from "../testing/map-service.ts";
import { TestGateway } from "../testing/test-gateway.ts";

/** One text with a key and its certificate. */
function newPem(): string {
  const request = "req -x509 -newkey ed25519 -nodes -subj /CN=s3 -addext subjectAltName=IP:127.0.0.1 -keyout -".split(" ");
  return execFileSync("openssl", request, { stdio: "pipe", encoding: "utf8", timeout: 20_000 });
}

test("the server speaks TLS with its latest usable certificate", async () => {
  const [service, first, second] = [new MapService(), newPem(), newPem()];
  await using gateway = await TestGateway.start({ service: () => service, server: { tls: { cert: first, key: first } } });
  const putTrusting = (ca: string): Promise<unknown> => {
    const config = { endpoint: gateway.endpoint.replace("http", "https"), requestHandler: { httpsAgent: new Agent({ ca }) } };
    return gateway.clientOf({}, config).send(new PutObjectCommand({ Bucket: "b", Key: "k", Body: "data".repeat(100_000) }));
  };
  expect(() => gateway.server.setCertificate({ cert: second, key: first })).toThrow("cannot use the TLS certificate");
  await putTrusting(first);
  expect(service.objects.get("b/k")?.request).toMatchObject({ isSecure: true, sourceAddress: "127.0.0.1" });
  gateway.server.setCertificate({ cert: second, key: second });
  await putTrusting(second);
  await expect(putTrusting(first)).rejects.toThrow("certificate");
});
