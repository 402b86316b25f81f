import { silentLogger } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import type { AttachedDevice } from "@cfs/storage";
import { expect, test, vi } from "vitest";
import { DeviceSigner } from "./device-signer.ts";

test("a device gets no signature during a held upgrade, and one when it is final, even if the server stops at once", async () => {
  const sign = vi.fn<() => Promise<void>>(() => Promise.resolve());
  const open = [null, { sign } as unknown as AttachedDevice].map((device) => ({ path: "/d", device }));
  let isFinal = false;
  const signer = new DeviceSigner({ open, isUpgradeFinal: () => isFinal, clock: new ManualClock(), logger: silentLogger });
  await signer.sign();
  expect(sign).not.toHaveBeenCalled();
  isFinal = true;
  await signer.close();
  await signer.sign();
  expect(sign).toHaveBeenCalledOnce();
});
