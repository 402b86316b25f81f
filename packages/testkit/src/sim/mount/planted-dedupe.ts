/** Bugs to plant in deduplication: proof that dedupe.test.ts notices them. */
import type { MountRules } from "./mount-rules.ts";
import { aroundApply } from "./planted-snapshots.ts";

/** The state machine lets a file point at a chunk that has lost its last user meanwhile. */
export function reviveDeadChunk(): Partial<MountRules> {
  return {
    machine: (machine) =>
      aroundApply(
        machine,
        (type) => type === "changeDedupe",
        ({ dedupe }) => {
          dedupe.isAlive = () => true;
          return () => Reflect.deleteProperty(dedupe, "isAlive");
        },
      ),
  };
}

/** The server takes equal hashes for equal bytes, whoever has chosen them. */
export function trustMountHash(): Partial<MountRules> {
  return { engine: (_engine, { deduper }) => void (deduper.finder.areEqual = () => true) };
}

/** A file that gets a shared chunk gets no back reference, so only the counter protects it. */
export function forgetBackReferences(): Partial<MountRules> {
  return {
    machine: (machine) =>
      aroundApply(
        machine,
        (type) => type === "changeDedupe",
        ({ references }) => {
          references.follow = () => undefined;
          return () => Reflect.deleteProperty(references, "follow");
        },
      ),
  };
}

/** A joined range counts one header too many, and so takes that of the next fragment. */
export function freePastTheEnd(): Partial<MountRules> {
  return {
    engine: ({ segments }) => {
      const free = segments.freeJoined.bind(segments);
      segments.freeJoined = (fragments) => free(fragments.map((one) => ({ ...one, fragmentBytes: one.fragmentBytes + 4096 })));
    },
  };
}
