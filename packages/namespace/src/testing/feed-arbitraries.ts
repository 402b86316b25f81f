/** Random records and commands of the feed, over the whole range of their formats. */
import fc from "fast-check";
import type { Arbitrary } from "fast-check";
import { fileKinds } from "../state/records.ts";
import { inodeNumbers, names } from "./arbitraries.ts";

const safe = fc.maxSafeNat();
const id = fc.record({ shard: fc.nat(), term: safe, number: safe });
const event = { timeMs: safe, uid: fc.nat(), ino: inodeNumbers, type: fc.constantFrom(...fileKinds), directory: inodeNumbers, name: names };
const noRename = { fromDirectory: fc.constant(0), fromName: fc.constant(""), isExchange: fc.constant(false), replacedIno: fc.constant(0) };
const rename = { fromDirectory: inodeNumbers, fromName: names, isExchange: fc.boolean(), replacedIno: safe };

export const items: Arbitrary<object> = fc.oneof(
  fc.record({ kind: fc.constantFrom("created", "linked", "deleted", "written", "attributes", "accessed"), ...event, ...noRename }),
  fc.record({ kind: fc.constant("written"), ...event, directory: fc.constant(0), name: fc.constant(""), ...noRename }),
  fc.record({ kind: fc.constant("renamed"), ...event, ...rename }),
  fc.record({ kind: fc.constantFrom("prepared", "decided", "finished"), id }),
  fc.record({ kind: fc.constant("deciding"), id, participants: fc.array(fc.nat()) }),
  fc.record({ kind: fc.constant("part"), inos: fc.array(inodeNumbers, { maxLength: 2 }) }),
  fc.constant({ kind: "repaired" }),
);

export const pastDirectories: Arbitrary<object> = fc.record({
  number: safe,
  parent: inodeNumbers,
  name: names,
  mode: fc.nat(0o7777),
  uid: fc.nat(),
  gid: fc.nat(),
  acl: fc.option(fc.uint8Array()),
  cause: fc.option(fc.record({ step: safe, id })),
});

export const batches: Arbitrary<object> = fc.record({ id: safe, previousId: safe, number: safe, counts: fc.array(safe) });
export const settings: Arbitrary<object> = fc.record({ keepMs: safe, eventsMax: safe, readMs: safe });
export const webhooks: Arbitrary<object> = fc.record({ name: names, url: names, path: names, secret: fc.uint8Array(), position: names });

export const commands: Arbitrary<object> = fc.record({
  type: fc.constant("changeFeed"),
  change: fc.oneof(
    fc.record({ kind: fc.constantFrom("on", "off", "seal") }),
    fc.record({ kind: fc.constant("dropPages"), before: safe }),
    fc.record({ kind: fc.constant("batch"), batch: batches }),
    fc.record({ kind: fc.constant("dropBatches"), ids: fc.array(safe) }),
    fc.record({ kind: fc.constant("settings"), settings }),
    fc.record({ kind: fc.constant("webhook"), webhook: webhooks }),
    fc.record({ kind: fc.constant("dropWebhook"), name: names }),
  ),
});
