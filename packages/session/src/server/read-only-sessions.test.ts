import { tenantGrant } from "@cfs/core";
import type { ClientId } from "@cfs/core";
import type { Connection, Frame } from "@cfs/rpc";
import { expect, test } from "vitest";
import { decodeServerMessage } from "../format/server-format.ts";
import { encodeClientMessage, sessionVersion } from "../format/session-format.ts";
import { ReadOnlySessions } from "./read-only-sessions.ts";
import type { ReadOnlySessionsParts } from "./read-only-sessions.ts";

test.each([
  ["welcome", ["root"]],
  ["rejected", ["root", tenantGrant("b".repeat(32))]],
])("a restore says %s to a machine with the grants %s", (answer, grants) => {
  const parts = { clusterId: "c".repeat(32), placement: { shardCount: 1, isScattered: false }, random: { fill: () => undefined } };
  const sent: string[] = [];
  const send = ({ head }: Frame): void => void sent.push(decodeServerMessage(head).type);
  const connection = {
    identity: { role: "client", grants },
    send,
    flush: () => undefined,
    close: () => Promise.resolve(),
  } as unknown as Connection;
  new ReadOnlySessions(parts as unknown as ReadOnlySessionsParts).accept(connection);
  const mount = { host: "", mountpoint: "", isAlone: false, isReturning: false, durableSeq: 0, epoch: 0 };
  const head = encodeClientMessage({ type: "hello", version: sessionVersion, clientId: "a".repeat(32) as ClientId, ...mount });
  connection.onFrames([{ head, payload: new Uint8Array(0) }]);
  expect(sent).toEqual([answer]);
});
