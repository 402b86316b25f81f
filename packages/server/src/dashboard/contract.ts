/**
 * What the dashboard's page and its server say to each other, as JSON in POST requests below
 * /dashboard/api/. The page of a server comes from that server, so this may change in any release.
 */
import type { IssuerInfo } from "@cfs/api";

/** It needs no sign-in, because the command that gives a link must name this server. */
export interface AddressReply {
  /** HOST:PORT for `--server`. */
  readonly address: string;
  /** The host of the login provider. Absent without one. */
  readonly provider?: string | undefined;
}

export interface LoginStart {
  /** At the provider. */
  readonly url: string;
  /** The page brings it back with the answer of the provider. */
  readonly handle: string;
}

export interface SignInReply {
  /** The page sends it in the header x-cfs-proof of each call. */
  readonly proof: string;
}

export interface MeReply {
  /** Empty on a server without certificates. */
  readonly name: string;
  readonly role: "viewer" | "operator" | "admin" | "tenant-admin";
  readonly tenant: { readonly name: string; readonly path: string } | null;
  /** The names of the calls that the role opens. */
  readonly calls: readonly string[];
}

/** A link to the dashboard of another server, for the time when this one is gone. */
export interface SpareLink {
  readonly node: number;
  readonly url: string;
}

/** Grants have the names of tenants in place of their ids. */
export interface IssuersReply {
  readonly hasCertificates: boolean;
  readonly issuers: readonly IssuerInfo[];
}

/** The answer to upload-begin and download-begin. */
export interface TransferBegun {
  /** A secret. The link of a download is `download/ID`. */
  readonly id: string;
  readonly sizeBytes: number;
}

/** The answer to transfer-state and transfer-stop. A transfer that has failed gives its error. */
export interface TransferState {
  readonly doneBytes: number;
  /** An upload is durable, or a download has sent all its bytes. */
  readonly isOver: boolean;
}

/** The body of each answer whose status is not 200. With 401, the browser is not signed in. */
export interface Refusal {
  readonly code: string;
  readonly message: string;
  readonly next: string;
}
