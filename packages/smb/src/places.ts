/**
 * Where a running gateway has its files. They are apart from its state, so that no backup or
 * removal of the state enters the mount, and so that the paths of sockets stay short.
 */
import { existsSync, readdirSync } from "node:fs";
import { join, resolve } from "node:path";
import { CfsError } from "@cfs/core";
import type { Address } from "@cfs/core";
import { Samba } from "./samba.ts";

export interface Places {
  readonly top: string;
  readonly mountpoint: string;
  /** All that Samba writes, except passwords. Each start makes it anew. */
  readonly samba: string;
  readonly changesSocket: string;
}

function runDirectory(): string {
  return resolve(process.env["CFS_SMB_RUN_DIR"] || "/run/cfs-smb");
}

export function placesOf({ host, port }: Address): Places {
  const top = join(runDirectory(), `${host}-${port}`);
  return { top, mountpoint: join(top, "share"), samba: join(top, "samba"), changesSocket: join(top, "changes") };
}

/** Those of this machine, or those on one port. Throws if there is none. */
export function runningGateways(port: number | null): readonly Samba[] {
  const names = existsSync(runDirectory()) ? readdirSync(runDirectory()) : [];
  const running = names
    .filter((name) => port === null || name.endsWith(`-${port}`))
    .map((name) => new Samba(join(runDirectory(), name, "samba")))
    .filter((samba) => samba.pidOf("smbd") !== null);
  if (running.length > 0) return running;
  throw new CfsError("UNREACHABLE", `no SMB gateway runs on ${port === null ? "this machine" : `port ${port}`}`, {
    details: { next: "start one: cfs gateway smb DIRECTORY" },
  });
}
