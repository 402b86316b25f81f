/** Tells systemd that a service is ready, so that `systemctl start` waits for that. */
import { execFile } from "node:child_process";
import type { Ui } from "../output/output.ts";

/** Node cannot send to a Unix datagram socket. So a program does, with NotifyAccess=all. */
export function notifyReady({ stderr }: Pick<Ui, "stderr">): void {
  if (process.env["NOTIFY_SOCKET"] === undefined) return;
  execFile("systemd-notify", ["--ready"], (error) => {
    if (error !== null) stderr.write(`cfs: systemd-notify failed, so the unit needs Type=exec: ${error.message}\n`);
  });
}
