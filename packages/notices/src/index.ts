/** Notices: messages to an operator by mail and webhooks, for servers and pools. */
export { blankBook, isBlank, outlinesOf } from "./blank-targets.ts";
export type { TargetOutline } from "./blank-targets.ts";
export { decodeBook, encodeBook, noticesFormat } from "./book-format.ts";
export { emptyBook, keyOf, liveTargets } from "./book.ts";
export type { Book, Trouble } from "./book.ts";
export { Copies } from "./copies.ts";
export type { Message, Source } from "./message.ts";
export type { NewTarget } from "./new-target.ts";
export { addNoticeMetrics } from "./notice-metrics.ts";
export { failingCode, lookMs, Notifier } from "./notifier.ts";
export type { Send, TargetState } from "./notifier.ts";
export { Sealer } from "./sealer.ts";
export type { Finding, Standing, View } from "./trouble-watch.ts";
