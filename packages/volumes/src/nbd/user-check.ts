/** Who may use a listener that has no TLS: each such user can read and change all volumes. */
import type { Socket } from "node:net";
import type { CfsError } from "@cfs/core";
import { Admission, peerUserOf } from "@cfs/native";

/** Null admits the connection. Call it at the accept, while the other end is still open. */
export type UserCheck = (socket: Socket) => CfsError | null;

export function userCheck(admission: Admission = new Admission(), others: "other machines" | null = null): UserCheck {
  return (socket) => {
    const peer = peerUserOf(socket);
    return peer === "remote" && others !== null ? null : admission.refusal(peer, "this gateway");
  };
}
