/** Says why a delivery has failed, and what to do. */
import { CfsError } from "@cfs/core";
import { lineOf } from "./trouble-watch.ts";

/** For a whole delivery. Some mail servers delay their greeting on purpose. */
export const deliveryMs = 30_000;

/** Never UNREACHABLE: commands and the dashboard would take that for the loss of a server. */
export function failure(text: string, next: string): CfsError {
  return new CfsError("INVALID", lineOf(text, 400), { details: { next } });
}

/** `withoutTls` is the advice for a host that does not speak TLS. */
export function connectionFailure(
  host: string,
  message: string,
  withoutTls: string = "check the port and the scheme of the URL",
): CfsError {
  if (/ENOTFOUND|EAI_AGAIN/.test(message))
    return failure(`the name of ${host} is not found`, "check its spelling, and the DNS of this machine");
  if (message.includes("ECONNREFUSED")) return failure(`${host} refuses the connection`, "check the port, and that the service runs");
  if (/wrong version number|packet length too long/.test(message)) return failure(`${host} does not begin with TLS`, withoutTls);
  if (/certificate/i.test(message))
    return failure(
      `the certificate of ${host} is not accepted: ${message.split(";")[0]}`,
      "check the host name, or give its authority with --ca-file",
    );
  return failure(message.includes(host) ? message : `${host}: ${message}`, "check the address and the firewall");
}

/** If all addresses of a name fail, Node gives an error without a message. */
export function textOf(reason: unknown): string {
  if (reason instanceof AggregateError) return textOf(reason.errors[0]);
  return reason instanceof CfsError ? reason.text : reason instanceof Error ? reason.message : "it has failed";
}
