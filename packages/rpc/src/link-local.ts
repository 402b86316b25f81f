/**
 * Keeps the requests of a server away from link-local addresses. Clouds serve the credentials of a
 * machine there, and an administrator need not be its root.
 */
import { lookup } from "node:dns";
import { BlockList, isIP } from "node:net";
import type { LookupFunction } from "node:net";
import { CfsError } from "@cfs/core";

const metadataAddresses = new BlockList();
metadataAddresses.addSubnet("169.254.0.0", 16);
metadataAddresses.addSubnet("fe80::", 10, "ipv6");
metadataAddresses.addAddress("fd00:ec2::254", "ipv6");

/** `what` has the address, such as "a webhook". `host` may be that of a URL, with brackets. */
export function linkLocalRefusal(what: string, host: string): CfsError | null {
  const address = host.replace(/^\[|\]$/g, "");
  if (isIP(address) === 0 || !metadataAddresses.check(address, isIP(address) === 6 ? "ipv6" : "ipv4")) return null;
  return new CfsError("INVALID", `${what} may not have the link-local address ${address}`, { details: { next: "use another address" } });
}

export function allowedLookup(what: string): LookupFunction {
  return (host, options, done) =>
    lookup(host, options, (error, found, family) => {
      const addresses = error !== null ? [] : typeof found === "string" ? [found] : found.map(({ address }) => address);
      done(error ?? addresses.map((address) => linkLocalRefusal(what, address)).find((one) => one !== null) ?? null, found, family);
    });
}
