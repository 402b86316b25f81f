import { kernelTlsObstacle } from "@cfs/native";
import { expect, onTestFinished, test, vi } from "vitest";
import { kernelTlsFindings } from "./kernel-tls.ts";

test("kernel TLS is checked only when its switch is set", async () => {
  onTestFinished(() => void vi.unstubAllEnvs());
  const findingsWith = (value: string | undefined) => {
    vi.stubEnv("CFS_KERNEL_TLS", value);
    return kernelTlsFindings();
  };
  const saying = (text: string) => expect.stringContaining(text) as string;
  expect(await findingsWith(undefined)).toEqual([]);
  expect(await findingsWith("yes")).toMatchObject([{ check: "kernel.tls", level: "problem", found: saying("on or off") }]);
  const obstacle = kernelTlsObstacle();
  const expected = obstacle === null ? { level: "ok" } : { level: "warning", found: saying(obstacle), next: saying("modprobe tls") };
  expect(await findingsWith("on")).toMatchObject([expected]);
});
