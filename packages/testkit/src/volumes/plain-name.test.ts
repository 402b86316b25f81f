/** A guest with the plain name loses its gateway, and connects again. */
import { expect, test, vi } from "vitest";
import { MemoryServer } from "../memory-server.ts";
import { clusterBed } from "./bed.ts";
import type { Bed } from "./bed.ts";

const meanwhile: Readonly<Record<string, (other: Bed) => Promise<unknown>>> = {
  "a rollback": ({ volumes }) => volumes.rollback("db", "s"),
  "an attachment": ({ volumes }) => volumes.attach("db", "vm").then(() => volumes.detach("db", "vm")),
  "a client of another machine": async (other) => (await other.open("db")).close(),
};

async function begun() {
  const server = new MemoryServer();
  const [one, other] = [await clusterBed(server, "one"), await clusterBed(server, "other")];
  const guest = await one.newDisk("db", 8192);
  await other.volumes.snapshot("db", "s");
  return { server, one, other, guest };
}

const cases = ["stops", "dies"].flatMap((how) => Object.entries(meanwhile).map(([what, change]) => [how, what, change] as const));

test.each(cases)("when its gateway %s, it returns, but not after %s", async (how, _what, change) => {
  const { server, other, ...first } = await begun();
  let { one, guest } = first;
  const restart = async (): Promise<void> => {
    await (how === "stops" ? guest.close(true) : server.loseSession(one.remote, "killed"));
    one = await clusterBed(server, "one");
  };
  await restart();
  await other.volumes.snapshot("db", "harmless");
  await other.volumes.detach("db", null);
  guest = await one.open("db");
  await restart();
  await change(other);
  await expect(one.open("db")).rejects.toThrow("the volume has changed without it");
  await one.open((await one.volumes.attach("db", "vm")).exportName);
});

test.each(Object.entries(meanwhile))("a client that leaves by itself keeps the name open, also just before %s", async (_what, change) => {
  const { one, other, guest } = await begun();
  const exclusive = one.backend.exclusive.bind(one.backend);
  vi.spyOn(one.backend, "exclusive").mockImplementationOnce((...args) => change(other).then(() => exclusive(...args)));
  await guest.close();
  await expect(one.open("db")).resolves.toMatchObject({ sizeBytes: 8192 });
});
