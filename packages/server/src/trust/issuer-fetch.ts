/** One request to an issuer or to the login provider, for which a caller waits. */
import type { Clock } from "@cfs/core";
import { fetchOutside } from "@cfs/rpc/outside";
import type { OutsideAnswer, OutsideRequest } from "@cfs/rpc/outside";

export type IssuerAnswer = OutsideAnswer;
export type IssuerRequest = Omit<OutsideRequest, "what" | "timeoutMs">;

export function fetchFromIssuer(clock: Pick<Clock, "after">, url: URL, request: IssuerRequest): Promise<IssuerAnswer> {
  return fetchOutside(clock, url, { ...request, what: "an issuer", timeoutMs: 4_000 });
}
