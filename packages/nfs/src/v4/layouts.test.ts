import { silentLogger, systemRandom } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import fc from "fast-check";
import { expect, test } from "vitest";
import { addressFor } from "./gateway-addresses.ts";
import { decodeOffer } from "./gateway-offer.ts";
import type { Offer } from "./gateway-offer.ts";
import type { FileTree } from "../shares/file-tree.ts";
import { Share } from "../shares/share.ts";
import type { ShareOptions } from "../shares/share.ts";
import { Layouts } from "./layouts.ts";

const clock = new ManualClock();
const peer = { address: "10.0.0.9", port: 700, localAddress: "10.0.0.1" };

function gatewayWith(port: number, rules: Partial<ShareOptions> = {}): { share: Share; layouts: Layouts; offer: Offer } {
  const options = { name: "/cfs", squash: "root", allow: ["*"], ...rules } as ShareOptions;
  const share = new Share({ tree: {} as FileTree, root: "top", handleKey: new Uint8Array(32), random: systemRandom() }, options);
  const layouts = new Layouts({ clock, logger: silentLogger }, "here", [share]);
  return { share, layouts, offer: { host: "there", port, networks: ["10.0.0.1/24"], shares: [...layouts.fingerprints.values()] } };
}

test("gateways with the same rules take turns, except one that has failed for this client", () => {
  const { share, layouts } = gatewayWith(0);
  const rules: Partial<ShareOptions>[] = [{}, {}, { squash: "none" }, { sec: "krb5" }, { name: "/other" }, { allow: ["10.0.0.9"] }];
  layouts.setOffers(new Map(rules.map((one, port) => [String(port), gatewayWith(port, one).offer])));
  const ports = (client = peer): string =>
    [1, 2, 3, 4].map(() => layouts.locate(layouts.choose(share, client) ?? "", client)?.port).join("");
  expect(ports()).toBe("0101");
  layouts.failed(layouts.choose(share, peer) ?? "", peer, 6);
  expect([ports(), ports({ ...peer, address: "10.0.0.8" })]).toEqual(["1111", "0101"]);
  clock.advance(600_000);
  expect(ports()).toBe("0101");
});

test("a share that demands Kerberos has no layouts, also if another gateway has it without", () => {
  const { share, layouts } = gatewayWith(0, { sec: "krb5" });
  layouts.setOffers(new Map([["lax", gatewayWith(1).offer]]));
  expect(layouts.choose(share, peer)).toBeNull();
});

test.each([
  ["10.0.0.9", "10.0.1.1", true, "10.0.0.2"],
  ["192.0.2.9", "10.0.1.1", true, "10.0.1.2"],
  ["192.0.2.9", "127.0.0.1", true, "172.17.0.1"],
  ["127.0.0.1", "127.0.0.1", true, "127.0.0.1"],
  ["127.0.0.1", "127.0.0.1", false, "172.17.0.1"],
  ["fd00::9", "fd00::1", false, "fd00::2"],
])("the client %s that has mounted %s gets an address near it", (address, localAddress, isThisMachine, expected) => {
  const networks = ["127.0.0.1/8", "::1/128", "172.17.0.1/16", "10.0.0.2/24", "10.0.1.2/24", "fd00::2/64"];
  expect(addressFor({ address, localAddress, port: 700 }, networks, isThisMachine)).toBe(expected);
});

test("a damaged offer is skipped, or can be used", () => {
  const { share, layouts, offer } = gatewayWith(2049);
  const network = fc.tuple(fc.oneof(fc.ipV4Extended(), fc.ipV6()), fc.nat(140)).map((parts) => [parts.join("/")]);
  const damage = fc.tuple(fc.constantFrom("version", ...Object.keys(offer)), fc.oneof(fc.jsonValue(), network), fc.nat(600));
  for (const [key, value, length] of fc.sample(damage, { seed: 1, numRuns: 300 })) {
    const read = decodeOffer(Buffer.from(JSON.stringify({ version: 1, ...offer, [key]: value }).slice(0, length)));
    layouts.setOffers(new Map(read && [["one", read]]));
    for (const address of ["10.0.0.9", "fd00::9"]) expect(() => layouts.choose(share, { ...peer, address })).not.toThrow();
  }
  expect(layouts.report().layouts).toBeGreaterThan(0);
});
