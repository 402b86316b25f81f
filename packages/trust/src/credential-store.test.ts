import { mkdtempSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { beforeEach, expect, onTestFinished, test } from "vitest";
import type { ClientCredentials } from "./client-credentials.ts";
import { CredentialStore } from "./credential-store.ts";

let store: CredentialStore;

beforeEach(() => {
  const home = mkdtempSync(join(tmpdir(), "cfs-home-"));
  onTestFinished(() => rmSync(home, { recursive: true }));
  store = new CredentialStore(home);
});

function credentials(digit: string, addresses: readonly string[]): ClientCredentials {
  const id = digit.repeat(32);
  return { clusterId: id, id, grants: ["root"], addresses, authorities: ["a"], key: "k", certificate: "c" };
}

test("what is saved comes back, and nobody else can read it", () => {
  const one = credentials("1", ["10.0.0.1:9400"]);
  store.save(one);
  expect(store.load(one.clusterId)).toEqual(one);
  expect(store.load("2".repeat(32))).toBeNull();
  expect(statSync(store.pathOf(one.clusterId)).mode & 0o777).toBe(0o600);
  expect(statSync(join(store.directory, one.clusterId)).mode & 0o777).toBe(0o700);
});

test("a certificate may fit any server of another machine, and on this one only those that it names", () => {
  const one = credentials("1", ["10.0.0.1:9400", "127.0.0.1:9500"]);
  store.save(one);
  expect(store.candidates({ host: "10.0.0.1", port: 9400 })).toEqual([{ credentials: one, isNamed: true }]);
  expect(store.candidates({ host: "127.0.0.1", port: 9500 })).toEqual([{ credentials: one, isNamed: true }]);
  expect(store.candidates({ host: "nas", port: 9400 })).toEqual([{ credentials: one, isNamed: false }]);
  expect(store.candidates({ host: "127.0.0.1", port: 9400 })).toEqual([]);
  store.release(["127.0.0.1:9500"]);
  expect(store.candidates({ host: "127.0.0.1", port: 9500 })).toEqual([]);
});
