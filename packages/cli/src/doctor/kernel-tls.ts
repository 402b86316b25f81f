/** Whether the kernel can do what CFS_KERNEL_TLS asks for. With that off, it finds nothing. */
import { isKernelTlsOn, kernelTlsCure } from "@cfs/rpc";
import { type Finding, fine, refusal, warning } from "./finding.ts";

const check = "kernel.tls";

export async function kernelTlsFindings(): Promise<Finding[]> {
  try {
    if (!isKernelTlsOn()) return [];
  } catch (reason) {
    return [refusal(check, reason, "no server, mount or gateway starts", "correct the variable")];
  }
  const obstacle = (await import("@cfs/native")).kernelTlsObstacle();
  if (obstacle === null) return [fine(check, "kernel TLS is available")];
  return [
    warning(check, `kernel TLS is not available: ${obstacle}`, "cfs encrypts by itself, and no network card can help", kernelTlsCure),
  ];
}
