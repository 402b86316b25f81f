/** NBD over TLS with the certificates of a cluster. */
import { X509Certificate } from "node:crypto";
import { copyFileSync, mkdirSync, readFileSync } from "node:fs";
import { freePort } from "@cfs/testkit";
import { expect, test } from "vitest";
import { MiB, Site } from "./site.ts";

test("only machines with the grant root get in, and only until they are revoked", async () => {
  await using site = await Site.open("memory");
  const address = `127.0.0.1:${await freePort()}`;
  for (const name of ["node", "vm", "weak", "none", "d1", "d2"]) mkdirSync(site.path(name));
  site.env["HOME"] = site.path("node");
  site.store = ["--server", address];
  await site.spawn(["server", "init", "--data", site.path("d1"), "--data", site.path("d2"), "--listen", address]);
  const enrol = async (name: string, ...grants: string[]): Promise<void> => {
    const token = await site.must("cfs", "admin", "token", "create", "--client", ...grants, ...site.store);
    site.env["HOME"] = site.path(name);
    await site.volume("certificates", name, "--token", token);
    site.env["HOME"] = site.path("node");
  };
  await enrol("vm", "--grant", "root");
  await enrol("weak");
  copyFileSync(site.path("vm/ca-cert.pem"), site.path("none/ca-cert.pem"));
  await site.start("--tls-node", site.path("d1"));
  const name = await site.attached("db", 8 * MiB);
  const qemuIo = (directory: string, ...commands: string[]): Promise<string> => {
    const image = `driver=nbd,host=127.0.0.1,port=${site.port},export=${name},tls-creds=tls,tls-hostname=node.cfs`;
    const object = `tls-creds-x509,id=tls,endpoint=client,dir=${site.path(directory)}`;
    return site.must("qemu-io", "--object", object, "--image-opts", image, ...commands.flatMap((one) => ["-c", one]));
  };

  await qemuIo("vm", "write -P 4 0 8M", "read -P 4 0 8M");
  const files = [
    "-certfile",
    "vm/client-cert.pem",
    "-keyfile",
    "vm/client-key.pem",
    "-cacertfile",
    "vm/ca-cert.pem",
    "-tlshostname",
    "node.cfs",
  ];
  expect(await site.must("nbd-client", "-l", ...files, "127.0.0.1", String(site.port))).toMatch(/^db$/m);
  await expect(site.qemuIo(name, "read 0 4k")).rejects.toThrow("requires TLS");
  await expect(qemuIo("none", "read 0 4k")).rejects.toThrow("no valid certificate");
  await expect(qemuIo("weak", "read 0 4k")).rejects.toThrow("lacks the grant root");

  // The end of the site kills this client.
  qemuIo("vm", "sleep 140000").catch(String);
  const isConnected = async (): Promise<unknown> => (await site.api("describe", { name: "db" }))["isWriterConnected"];
  await expect.poll(isConnected, { timeout: 60_000 }).toBe(true);
  const id = /client\/(\w+)/.exec(new X509Certificate(readFileSync(site.path("vm/client-cert.pem"))).subjectAltName ?? "")?.[1] ?? "";
  await site.must("cfs", "admin", "client", "revoke", id, ...site.store);
  await expect.poll(isConnected, { timeout: 60_000 }).toBe(false);
  await expect(qemuIo("vm", "read 0 4k")).rejects.toThrow("has revoked");
});
