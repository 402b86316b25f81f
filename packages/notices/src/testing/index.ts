/** What tests of notices need. */
export { hookTarget, Inbox } from "./inbox.ts";
export { MailServer } from "./mail-server.ts";
