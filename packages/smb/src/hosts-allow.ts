/**
 * The value of `hosts allow` in smb.conf.
 *
 * Samba reads a prefix length of three digits as a mask, and one with a leading zero as octal. It
 * compares a single address as text. So each network gets the one form that it cannot misread: an
 * address and a whole mask, as cfs spells them.
 */
import { isIP, isIPv4 } from "node:net";
import { assert } from "@cfs/core";

interface Family {
  readonly bits: number;
  readonly groupBits: number;
  readonly radix: number;
  readonly separator: string;
}

const ipv4: Family = { bits: 32, groupBits: 8, radix: 10, separator: "." };
const ipv6: Family = { bits: 128, groupBits: 16, radix: 16, separator: ":" };
/** The addresses of IPv4 within IPv6 are ::ffff:0:0/96. */
const mappedPrefix = 0xffffn;
const mappedPrefixBits = 96;
const thisMachine: readonly string[] = ["127.0.0.1", "::1"];

function numberOf(groups: readonly string[], { groupBits, radix }: Family): bigint {
  return groups.reduce((sum, group) => (sum << BigInt(groupBits)) | BigInt(Number.parseInt(group, radix)), 0n);
}

function groupsOfIPv6(address: string): string[] {
  // A URL has its host in hexadecimal groups, also if the address ends in one of IPv4.
  const halves = new URL(`http://[${address}]`).hostname.slice(1, -1).split("::");
  const [head = [], tail = []] = halves.map((half) => half.split(":").filter((group) => group !== ""));
  return [...head, ...Array.from({ length: 8 - head.length - tail.length }, () => "0"), ...tail];
}

function textOf(value: bigint, { bits, groupBits, radix, separator }: Family): string {
  const groupAt = (index: number): bigint => BigInt.asUintN(groupBits, value >> BigInt(bits - (index + 1) * groupBits));
  return Array.from({ length: bits / groupBits }, (_, index) => groupAt(index).toString(radix)).join(separator);
}

function withMask(value: bigint, prefixBits: number, family: Family): string {
  assert(prefixBits >= 0 && prefixBits <= family.bits, "a prefix is no longer than its address");
  const mask = BigInt.asUintN(family.bits, -1n << BigInt(family.bits - prefixBits));
  return `${textOf(value & mask, family)}/${textOf(mask, family)}`;
}

function entryOf(network: string): string {
  const [address = "", prefix] = network.split("/");
  assert(isIP(address) !== 0, "a network begins with an address");
  if (isIPv4(address)) return withMask(numberOf(address.split("."), ipv4), Number(prefix ?? ipv4.bits), ipv4);
  const value = numberOf(groupsOfIPv6(address), ipv6);
  const prefixBits = Number(prefix ?? ipv6.bits);
  // Samba sees such a client with its address of IPv4.
  const isMapped = value >> BigInt(ipv4.bits) === mappedPrefix && prefixBits >= mappedPrefixBits;
  return isMapped ? withMask(value, prefixBits - mappedPrefixBits, ipv4) : withMask(value, prefixBits, ipv6);
}

/** Each network is ADDRESS or ADDRESS/BITS. The gateway's own machine is always allowed. */
export function hostsAllow(networks: readonly string[]): string {
  return [...networks.map(entryOf), ...thisMachine].join(" ");
}
