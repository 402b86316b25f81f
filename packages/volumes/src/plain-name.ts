/**
 * Who may open a volume by its plain name.
 *
 * QEMU connects again by itself, and NBD does not tell it from a new client. So the record keeps
 * each client of the plain name until that client ends its connection itself.
 * Invariant: the name does not open while it keeps a client whose volume has since had a rollback,
 * or a writer that cfs can tell from that client.
 */
import { CfsError } from "@cfs/core";
import type { PlainClient, VolumeRecord } from "./volume-record.ts";

export function mustHavePlainName(record: VolumeRecord): void {
  const { name, plainClients = [] } = record;
  const isOvertaken = plainClients.some(({ epoch, image }) => epoch !== record.epoch || image !== record.image);
  if (!record.isPlainNameClosed && !isOvertaken) return;
  const why = isOvertaken ? "was cut off, and the volume has changed without it" : "may still run after a forced detach or a take-over";
  throw new CfsError("STALE_HANDLE", `a client that used the name ${name} ${why}, so this name stays closed`, {
    details: { next: `get a new export name: cfs volume attach ${name}` },
  });
}

/** A client from the same place counts as the one that was cut off. So they are two at most. */
export function withPlainClient({ plainClients = [] }: VolumeRecord, client: PlainClient): PlainClient[] {
  return [...plainClients.filter(({ place }) => place !== client.place), client];
}

export function withoutPlainClient({ plainClients = [] }: VolumeRecord, image: string, epoch: number): PlainClient[] {
  return plainClients.filter((one) => one.image !== image || one.epoch !== epoch);
}
