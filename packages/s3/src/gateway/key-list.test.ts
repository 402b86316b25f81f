import type { GatewayKey, KeyFetchReply } from "@cfs/api";
import { CfsError, silentLogger } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { expect, test } from "vitest";
import { KeyList } from "./key-list.ts";
import type { KeySource } from "./key-list.ts";

class Servers implements KeySource {
  readonly serverCount = 3;
  ids = ["A"];
  /** The servers that have the secret of the authority. */
  unlocked = [0, 1, 2];
  isCutOff = false;
  encryption: string | undefined = undefined;
  /** Holds back the answers that are on their way. */
  delay: Promise<void> = Promise.resolve();
  callCount = 0;
  #at = 0;

  async fetch(known: string): Promise<KeyFetchReply> {
    this.callCount++;
    if (this.isCutOff) throw new CfsError("UNREACHABLE", "cut off");
    const rest = { name: "", uid: 1, gid: 1, groups: [], tenant: "", isReadOnly: false, createdSec: 1 };
    const secretKey = this.unlocked.includes(this.#at) ? "secret" : "";
    const keys = this.ids.map((accessKey): GatewayKey => ({ key: { ...rest, accessKey }, secretKey, tenantId: "", sealed: "" }));
    const version = `of ${this.ids.join()}`;
    await this.delay;
    return { version, keys: version === known ? [] : keys, tenants: [], encryption: this.encryption };
  }

  async turn(): Promise<void> {
    this.#at = (this.#at + 1) % this.serverCount;
  }
}

async function gateway(servers = new Servers()) {
  const clock = new ManualClock();
  const keys = new KeyList({ source: servers, clock, logger: silentLogger });
  const pass = async (durationMs: number): Promise<void> => {
    for (let ms = 0; ms < durationMs; ms += 100) {
      await new Promise(setImmediate);
      clock.advance(100);
    }
    await new Promise(setImmediate);
  };
  /** What a request gets that comes now. */
  const ask = async (id: string): Promise<string> => {
    let answer = "";
    Promise.resolve(keys.find(id)).then(
      (key) => (answer = key?.secretKey ?? "unknown"),
      (reason: unknown) => (answer = CfsError.from(reason).code),
    );
    for (await pass(0); answer === "";) await pass(100);
    return answer;
  };
  await keys.start();
  await pass(100);
  return { servers, keys, pass, ask };
}

test("a new key works at once, a known one costs no call, and a revoked one stops", async () => {
  const { servers, keys, pass, ask } = await gateway();
  const first = keys.find("A");
  expect([await ask("A"), servers.callCount]).toEqual(["secret", 1]);
  servers.ids = ["A", "B"];
  expect(await ask("B")).toBe("secret");
  expect(keys.find("A")).toBe(first);
  servers.ids = ["B"];
  await pass(1_500);
  expect(await ask("A")).toBe("unknown");
});

test("a gateway that is cut off accepts no key after 5 s, and waits through a short outage", async () => {
  const { servers, pass, ask } = await gateway();
  servers.isCutOff = true;
  await pass(4_000);
  expect(await ask("A")).toBe("UNREACHABLE");
  const waiting = ask("A");
  await pass(1_000);
  servers.isCutOff = false;
  expect(await waiting).toBe("secret");
});

test("an answer that was long on its way confirms nothing", async () => {
  const { servers, pass, ask } = await gateway();
  const arrival = Promise.withResolvers<void>();
  servers.delay = arrival.promise;
  await pass(1_500);
  servers.ids = [];
  await pass(5_000);
  arrival.resolve();
  await pass(0);
  expect(await ask("A")).toBe("unknown");
});

test("unknown keys share their calls", async () => {
  const { servers, keys, pass } = await gateway();
  const answers = Promise.all(Array.from({ length: 1_000 }, async (_, index) => keys.find(`${index}`)));
  await pass(300);
  expect([new Set(await answers), servers.callCount]).toEqual([new Set([null]), 2]);
});

test("the gateway looks for a server that opens the secrets, and keeps what it has got", async () => {
  const { servers, keys, pass, ask } = await gateway(Object.assign(new Servers(), { unlocked: [2] }));
  await pass(3_000);
  expect([await ask("A"), keys.lockedCount]).toEqual(["secret", 0]);
  Object.assign(servers, { unlocked: [], ids: ["A", "B"] });
  expect([await ask("B"), await ask("A"), keys.lockedCount]).toEqual(["UNREACHABLE", "secret", 1]);
  await pass(5_000);
  servers.unlocked = [0, 1, 2];
  await pass(61_000);
  expect(await ask("B")).toBe("secret");
});

test("drives count as encrypted once the cluster says so, and also through an outage", async () => {
  const servers = new Servers();
  const { keys, pass } = await gateway(servers);
  const seen: string[] = [];
  for (servers.encryption of [undefined, "converting", "unknown", "encrypted", "unknown", undefined, "plain"]) {
    await pass(1_500);
    seen.push(keys.encryption);
  }
  expect(seen).toEqual(["unknown", "converting", "unknown", "encrypted", "encrypted", "encrypted", "plain"]);
});
