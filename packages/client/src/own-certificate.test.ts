import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { trustService } from "@cfs/api";
import { formatAddress, silentLogger, systemClock, systemRandom } from "@cfs/core";
import { RpcServer, serveUnary } from "@cfs/rpc";
import { CredentialStore, issueCertificate, lifetimes, validityOf } from "@cfs/trust";
import { TestAuthority } from "@cfs/trust/testing";
import { expect, onTestFinished, test } from "vitest";
import { OwnCertificate } from "./own-certificate.ts";

const [clusterId, id] = ["0a".repeat(16), "1b".repeat(16)];

test.each([
  [15, false],
  [17, true],
  [100_000, true],
  [-2, true],
])("after %i of 24 hours, another server renews the certificate of a mount whose server is gone: %s", async (hours, isRenewed) => {
  const [clock, random] = [systemClock(), systemRandom()];
  const home = mkdtempSync(join(tmpdir(), "cfs-own-certificate-"));
  onTestFinished(() => rmSync(home, { recursive: true }));
  const nowSec = clock.wallTime().sec;
  const authority = await TestAuthority.create(random, clusterId, nowSec - hours * 3_600);
  const known = { clusterId, id, grants: [], authorities: [authority.own.certificate] };
  const routes = serveUnary(
    { clock },
    { renew: trustService.renew },
    {
      async renew({ certificateRequest }) {
        const validity = { fromSec: nowSec, untilSec: nowSec + lifetimes.client };
        const certificate = await issueCertificate(
          { authority: authority.own, random },
          { ...known, role: "client" },
          certificateRequest,
          validity,
        );
        return {
          ...known,
          certificate,
          addresses: [],
          gossipKey: new Uint8Array(0),
          spareGossipKey: new Uint8Array(0),
          authorityKey: "",
          authoritySecrets: [],
        };
      },
    },
  );
  const credentials = { ...known, ...(await authority.issue("node", id)) };
  const security = { credentials, meet: () => ({ identity: null, refusal: () => null, farewell: () => null }), failed: () => undefined };
  const rpc = await RpcServer.listen({ clock, security }, { host: "127.0.0.1", port: 0 }, { onConnection: () => undefined, routes });
  onTestFinished(() => rpc.close());
  const gone = { host: "127.0.0.1", port: 1 };
  const store = new CredentialStore(home);
  store.save({ ...known, ...(await authority.issue("client", id)), addresses: [formatAddress(gone)] });
  // A session has told another process where the servers are now.
  const other = await OwnCertificate.open({ clock, logger: silentLogger }, home, gone, { timeoutMs: 10_000, renewsLater: true });
  other?.learn([formatAddress(rpc.address)]);
  await OwnCertificate.open({ clock, logger: silentLogger }, home, gone, { timeoutMs: 10_000 });
  expect(validityOf(store.load(clusterId)?.certificate ?? "").untilSec === nowSec + 86_400).toBe(isRenewed);
});

test("a mount sees new addresses although its user has got another certificate", async () => {
  const clock = systemClock();
  const home = mkdtempSync(join(tmpdir(), "cfs-own-certificate-"));
  onTestFinished(() => rmSync(home, { recursive: true }));
  const authority = await TestAuthority.create(systemRandom(), clusterId, clock.wallTime().sec);
  const save = async (ownId: string, address: string) => {
    const known = { clusterId, id: ownId, grants: [], authorities: [authority.own.certificate] };
    new CredentialStore(home).save({ ...known, ...(await authority.issue("client", ownId)), addresses: [address] });
  };
  await save(id, "127.0.0.1:1");
  const options = { timeoutMs: 10_000, renewsLater: true };
  const certificate = await OwnCertificate.open({ clock, logger: silentLogger }, home, { host: "127.0.0.1", port: 1 }, options);
  await save("2c".repeat(16), "moved.invalid:1");
  expect(certificate?.knownAddresses.map(formatAddress)).toEqual(["moved.invalid:1"]);
});

test.each([
  ["192.0.2.1", 9400, ["192.0.2.2:9400"]],
  ["192.0.2.1", 9401, []],
  ["192.0.2.9", 9400, []],
])("the other servers of the certificate stand in for %s:%i only if it knows that one", async (host, port, others) => {
  const clock = systemClock();
  const home = mkdtempSync(join(tmpdir(), "cfs-own-certificate-"));
  onTestFinished(() => rmSync(home, { recursive: true }));
  const authority = await TestAuthority.create(systemRandom(), clusterId, clock.wallTime().sec);
  const known = { clusterId, id, grants: [], authorities: [authority.own.certificate], addresses: ["192.0.2.1:9400", "192.0.2.2:9400"] };
  new CredentialStore(home).save({ ...(await authority.issue("client", id)), ...known });
  const options = { timeoutMs: 10_000, renewsLater: true };
  const certificate = await OwnCertificate.open({ clock, logger: silentLogger }, home, { host, port }, options);
  expect(certificate?.cluster.others?.map(formatAddress) ?? []).toEqual(others);
});
