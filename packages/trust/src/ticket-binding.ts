/**
 * What ties a ticket of Kerberos to one TLS server and one new key.
 *
 * Both ends give these bytes to GSSAPI as channel bindings. A machine in the middle must show its
 * own certificate, so its token is of no use at the true server. This is the idea of
 * tls-server-end-point (RFC 5929).
 */
import type { X509Certificate } from "node:crypto";
import { fingerprintOf } from "./certificates.ts";

/** Servers have the keys of cfs/HOST. */
export const kerberosService = "cfs";

export function ticketBinding(server: X509Certificate | string, certificateRequest: Uint8Array): Buffer {
  return Buffer.concat([Buffer.from(`cfs enrolment 1 ${fingerprintOf(server)} `), certificateRequest]);
}
