/** The flags of `notify add` for the mail server of a test. */
import { writeFileSync } from "node:fs";
import type { MailServer } from "@cfs/notices/testing";

/** A notice takes 30 s by design, and a new sender ten more. */
export const patiently: { readonly timeout: number; readonly interval: number } = { timeout: 180_000, interval: 500 };

/** The files are as an editor of Windows saves them. */
export function mailFlags({ url, user, ca, password: right }: MailServer, folder: string, password: string = right): string[] {
  writeFileSync(`${folder}/mail.password`, `\ufeff${password}\r\n`);
  writeFileSync(`${folder}/mail.ca`, ca.replaceAll("\n", "\r\n"));
  return [
    "--mail",
    "ops@example.org",
    "--smtp",
    url,
    "--user",
    user,
    "--password-file",
    `${folder}/mail.password`,
    "--ca-file",
    `${folder}/mail.ca`,
  ];
}
