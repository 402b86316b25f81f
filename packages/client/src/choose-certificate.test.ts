import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { formatAddress, systemClock, systemRandom } from "@cfs/core";
import { RpcServer, type ServerAddress } from "@cfs/rpc";
import { CredentialStore } from "@cfs/trust";
import { TestAuthority } from "@cfs/trust/testing";
import { expect, onTestFinished, test } from "vitest";
import { chooseCertificate } from "./choose-certificate.ts";

const clock = systemClock();
const id = "1b".repeat(16);

function newHome(): string {
  const home = mkdtempSync(join(tmpdir(), "cfs-choose-"));
  onTestFinished(() => rmSync(home, { recursive: true }));
  return home;
}

/** A server, and a way to give a home a certificate of its cluster. */
async function newCluster(digit: string): Promise<{ rpc: RpcServer; admit: (home: string, at: ServerAddress[]) => Promise<void> }> {
  const clusterId = digit.repeat(32);
  const authority = await TestAuthority.create(systemRandom(), clusterId, clock.wallTime().sec);
  const known = { clusterId, id, grants: [], authorities: [authority.own.certificate] };
  const credentials = { ...known, ...(await authority.issue("node", id)) };
  const security = { credentials, meet: () => ({ identity: null, refusal: () => null, farewell: () => null }), failed: () => undefined };
  const rpc = await RpcServer.listen({ clock, security }, { host: "127.0.0.1", port: 0 }, { onConnection: () => undefined, routes: [] });
  onTestFinished(() => rpc.close());
  const admit = async (home: string, at: ServerAddress[]): Promise<void> =>
    new CredentialStore(home).save({ ...known, ...(await authority.issue("client", id)), addresses: at.map(formatAddress) });
  return { rpc, admit };
}

async function choice(homes: string[], server: ServerAddress): Promise<[string, string] | null> {
  const chosen = await chooseCertificate(clock, homes, server, { timeoutMs: 10_000 });
  return chosen && [chosen.home, chosen.credentials.clusterId.charAt(0)];
}

test("of the certificates that name an address, that of the cluster which answers there is chosen", async () => {
  const [a, b, stranger] = await Promise.all([newCluster("a"), newCluster("b"), newCluster("c")]);
  const [home, first] = [newHome(), newHome()];
  const addresses = [a, b, stranger].map(({ rpc }) => rpc.address);
  for (const cluster of [a, b]) await cluster.admit(home, addresses);
  await a.admit(first, addresses);
  expect(await choice([home], a.rpc.address)).toEqual([home, "a"]);
  expect(await choice([home], b.rpc.address)).toEqual([home, "b"]);
  expect(await choice([first, home], a.rpc.address)).toEqual([first, "a"]);
  expect(await choice([first, home], b.rpc.address)).toEqual([home, "b"]);
  const refused = choice([home], stranger.rpc.address);
  for (const digit of "ab") await expect(refused).rejects.toThrow(`${home}/.cfs/${digit.repeat(32)} is of the cluster at 127.0.0.1:`);

  const gone = stranger.rpc.address;
  await stranger.rpc.close();
  expect(await choice([home], { ...gone, others: [a.rpc.address] })).toEqual([home, "a"]);
  expect(await choice([home], gone)).not.toBeNull();
  expect(new CredentialStore(home).all()).toHaveLength(2);
});

test("without certificates, only a server of this machine can be used", async () => {
  expect(await choice([newHome()], { host: "127.0.0.1", port: 1 })).toBeNull();
  await expect(choice([newHome()], { host: "nas", port: 1 })).rejects.toThrow(/^KEY_REJECTED: .*no certificate for nas:1/);
});
