/** /metrics of a gateway: those of its mount, which sees all calls and bytes, and those of smbd. */
import { formatAddress, ownVersion } from "@cfs/core";
import type { Address } from "@cfs/core";
import { MetricSet } from "@cfs/metrics";
import { listClients } from "./clients.ts";
import type { SmbClient } from "./clients.ts";
import type { Samba } from "./samba.ts";
import type { Daemon } from "./daemon.ts";

interface Parts {
  readonly samba: Samba;
  readonly smbd: Daemon;
  readonly mountMetrics: Address;
}

export class SmbMetrics {
  readonly #set = new MetricSet();
  readonly contentType: string = this.#set.contentType;
  readonly #parts: Parts;
  /** Null if smbstatus has failed. */
  #clients: readonly SmbClient[] | null = null;
  #reading: Promise<string> | null = null;

  constructor(parts: Parts, listen: Address) {
    this.#parts = parts;
    const labels = { kind: "smb", name: formatAddress(listen), version: ownVersion() };
    const set = this.#set;
    set.gauge("cfs_frontend_info", "Always 1; the labels say what this process is", () => [[labels, 1]]);
    set.gauge("cfs_smb_up", "1 while smbd runs", () => Number(parts.smbd.isRunning));
    set.counter("cfs_smb_restarts_total", "How often smbd has ended by itself", () => parts.smbd.restartCount);
    set.gauge("cfs_smb_sessions", "Logins of clients", () => this.#clients?.length ?? null);
  }

  /** Scrapers that come together share one run of smbstatus. */
  text(): Promise<string> {
    return (this.#reading ??= this.#read().finally(() => (this.#reading = null)));
  }

  async #read(): Promise<string> {
    const { samba, mountMetrics } = this.#parts;
    this.#clients = await listClients(samba).catch(() => null);
    const response = await fetch(`http://${formatAddress(mountMetrics)}/metrics`, { signal: AbortSignal.timeout(30_000) });
    return (await this.#set.text()) + (await response.text()).replaceAll(/^(?:# \w+ )?cfs_frontend_info\b.*\n/gm, "");
  }
}
