/**
 * A group in the log. v = varint.
 *
 *     | segment | count v | for each member: its number minus the one before v, its command |
 */
import type { ByteReader, ByteWriter } from "@cfs/core";
import type { ClientCommand, Command, NewSegment } from "../commands.ts";
import { readNewSegment, writeNewSegment } from "./publish-format.ts";
import { readList } from "./record-codec.ts";
import { corrupt } from "./record-format.ts";

export interface GroupMember {
  readonly seq: number;
  readonly command: ClientCommand;
}

/** As `writeSegment`, with the commands between the writes. Only with `rulesWithGroups`. */
export interface Group {
  readonly type: "group";
  readonly segment: NewSegment;
  /** In the order of their session. The last one has the number of the entry. */
  readonly members: readonly GroupMember[];
}

export function writeGroup(writer: ByteWriter, group: Group, writeMember: (writer: ByteWriter, command: Command) => void): void {
  writeNewSegment(writer, group.segment);
  writer.varint(group.members.length);
  let lastSeq = 0;
  for (const { seq, command } of group.members) {
    writeMember(writer.varint(seq - lastSeq), command);
    lastSeq = seq;
  }
}

export function readGroup(reader: ByteReader, readMember: (reader: ByteReader) => ClientCommand): Group {
  const segment = readNewSegment(reader);
  let seq = 0;
  const members = readList(reader, reader.varint(), () => {
    const [step, command] = [reader.varint(), readMember(reader)];
    seq += step;
    if (step === 0 || !Number.isSafeInteger(seq)) corrupt("the numbers of a group do not rise");
    return { seq, command };
  });
  return { type: "group", segment, members };
}
