/** The services of docs/operating/together.md, and how often runs have had each pair of them on. */

/** Samba is a program of its own, so only test/services runs SMB. */
export const simulatedServices = [
  "snapshots",
  "clones",
  "restores",
  "trash",
  "quotas",
  "dedupe",
  "retention",
  "caches",
  "tenants",
  "sites",
  "tier",
  "encryption",
  "S3",
  "NFS",
] as const;

export const services: readonly (Service | "SMB")[] = [...simulatedServices, "SMB"];

export type Service = (typeof simulatedServices)[number];

/** The same for both orders. A service with itself stands for that service. */
export function pairName(one: string, other: string): string {
  return [one, other].toSorted().join("+");
}

/** `covered`: the pairs that each seed has had on at the same time. */
export function pairTable(names: readonly string[], covered: readonly (readonly string[])[]): string {
  const cell = (text: string | number): string => String(text).padStart(6);
  const rows = names.map((one, at) => {
    const counts = names.slice(0, at + 1).map((other) => covered.filter((pairs) => pairs.includes(pairName(one, other))).length);
    return one.padEnd(10) + counts.map(cell).join("");
  });
  const head = "".padEnd(10) + names.map((name) => cell(name.slice(0, 5))).join("");
  return [`seeds that had both on at once, of ${covered.length}; a row ends with its service alone`, head, ...rows].join("\n");
}
