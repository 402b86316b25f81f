/** What tests of notices need. */
export { hookTarget, Inbox, someStanding } from "./inbox.ts";
export { MailServer } from "./mail-server.ts";
