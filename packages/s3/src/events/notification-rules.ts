/**
 * Which events of a bucket go to which target. A rule has only the name of a target. Its URL comes
 * from the operator of the gateway, so a bucket's owner cannot make the gateway call an address.
 */
import { S3Error } from "../http/s3-error.ts";
import type { XmlNode } from "../xml/xml-reader.ts";

export type EventName = "ObjectCreated:Put" | "ObjectRemoved:Delete";

export interface NotificationRule {
  readonly id: string;
  readonly target: string;
  readonly events: readonly EventName[];
  readonly prefix: string;
  readonly suffix: string;
}

export const targetName: RegExp = /^[\w-]{1,64}$/;
const rulesMax = 100;

/** The feed does not say which operation has made or removed a file. */
const eventsByName = new Map<string, readonly EventName[]>([
  ["s3:ObjectCreated:*", ["ObjectCreated:Put"]],
  ["s3:ObjectCreated:Put", ["ObjectCreated:Put"]],
  ["s3:ObjectRemoved:*", ["ObjectRemoved:Delete"]],
  ["s3:ObjectRemoved:Delete", ["ObjectRemoved:Delete"]],
]);

function eventsOf({ content }: XmlNode): readonly EventName[] {
  const events = eventsByName.get(content.trim());
  if (events !== undefined) return events;
  throw new S3Error("NotImplemented", `The gateway has no event ${content}. It has ${[...eventsByName.keys()].join(", ")}.`);
}

function ruleOf(node: XmlNode): NotificationRule {
  const kind = node.name === "QueueConfiguration" ? "Queue" : "Topic";
  const arn = node.only("Id", kind, "Event", "Filter").requiredText(kind);
  const [, target = ""] = /^arn:[\w-]+:(?:sqs|sns):[\w-]*:\w*:(.*)$/.exec(arn) ?? [];
  if (!targetName.test(target)) throw new S3Error("InvalidArgument", `${kind} must name a target of the gateway: arn:cfs:sqs:::NAME.`);
  const events = node.children("Event").flatMap(eventsOf);
  if (events.length === 0) throw new S3Error("MalformedXML", "A configuration needs an Event.");
  const filters = new Map<string, string>();
  for (const filter of node.child("Filter")?.only("S3Key").child("S3Key")?.only("FilterRule").elements ?? []) {
    const name = filter.only("Name", "Value").requiredText("Name").toLowerCase();
    if (!["prefix", "suffix"].includes(name) || filters.has(name))
      throw new S3Error("InvalidArgument", "A filter has one prefix and one suffix at most.");
    filters.set(name, filter.requiredText("Value"));
  }
  return { id: node.text("Id") ?? "", target, events, prefix: filters.get("prefix") ?? "", suffix: filters.get("suffix") ?? "" };
}

export function parseNotifications(root: XmlNode): NotificationRule[] {
  const nodes = root.only("QueueConfiguration", "TopicConfiguration").elements;
  if (nodes.length > rulesMax) throw new S3Error("InvalidArgument", `A bucket has ${rulesMax} notifications at most.`);
  return nodes.map(ruleOf);
}

export function wants({ events, prefix, suffix }: NotificationRule, event: EventName, key: string): boolean {
  return events.includes(event) && key.startsWith(prefix) && key.endsWith(suffix);
}
