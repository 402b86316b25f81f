/**
 * Tenants: teams whose machines reach one directory only. They are part of the trust book, so every
 * node knows them, and one entry of the log ends a tenant with its tokens and certificates.
 *
 * Invariant: a token or an enrolment that still counts names only a tenant that exists. An id is
 * never used again, so a new tenant with an old name gets no old certificate.
 */
import type { InodeNumber } from "@cfs/core";

/** 0 means that there is none. */
export interface TenantLimits {
  readonly bytesPerSec: number;
  readonly opsPerSec: number;
  /** Its share beside other tenants when a server is busy. */
  readonly weight: number;
  /** The target for the latency of its requests. */
  readonly latencyMs: number;
}

export interface Tenant extends TenantLimits {
  /** 32 random hex digits. */
  readonly id: string;
  readonly name: string;
  /** Its directory, which is the top of a tree. */
  readonly root: InodeNumber;
  /** For people, as bytes: where the directory was when the tenant was made. */
  readonly path: string;
  readonly createdSec: number;
}

export const tenantsMax: number = 1_000;

export type TenantChange =
  | { readonly kind: "addTenant"; readonly tenant: Tenant }
  | { readonly kind: "limitTenant"; readonly id: string; readonly limits: TenantLimits }
  /** Only with `rulesWithMovedTenants`. */
  | { readonly kind: "moveTenant"; readonly id: string; readonly root: InodeNumber; readonly path: string }
  | { readonly kind: "dropTenant"; readonly id: string };
