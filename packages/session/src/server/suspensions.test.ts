import { silentLogger } from "@cfs/core";
import type { ClientId } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { expect, test, vi } from "vitest";
import { decodeClientMessage, encodeClientMessage, sessionVersion } from "../format/session-format.ts";
import type { Hello } from "./link-owner.ts";
import { keepMsDefault, Suspensions } from "./suspensions.ts";

function received(clientId: ClientId, isRepeatable: boolean): Hello {
  const fields = { version: sessionVersion, durableSeq: 0, isReturning: false, host: "h", mountpoint: "/m", isAlone: false, epoch: 0 };
  return decodeClientMessage(encodeClientMessage({ type: "hello", clientId, isRepeatable, ...fields })) as Hello;
}

test("the session of a client whose users repeat their work ends after a minute, and that of a mount stays", async () => {
  const [mount, gateway] = ["a".repeat(32) as ClientId, "b".repeat(32) as ClientId];
  const away = [mount, gateway].map((clientId) => ({ clientId, hello: received(clientId, clientId === gateway) }));
  const clock = new ManualClock();
  const suspension = { sinceSec: clock.wallTime().sec, host: "h", mountpoint: "/m", takenLocks: [] };
  const shards = { list: [{ state: { session: () => ({ suspension }) } }] } as never;
  const end = vi.fn<(clientId: ClientId, why: string) => void>();
  const suspensions = new Suspensions({ shards, clock, logger: silentLogger, keepMs: keepMsDefault, away: () => away, end });
  await suspensions.suspend(gateway, suspension);
  clock.advance(60_000);
  await suspensions.close();
  expect(end.mock.calls).toEqual([[gateway, expect.stringContaining("no changes to bring")]]);
});
