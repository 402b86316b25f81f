/**
 * A descriptor that writes a shared file in a sequence or a stride asks for its next ranges too.
 *
 * A record is a run of writes without a gap: the kernel splits an unaligned write in two, and
 * programs write a block in many calls. A wrong forecast costs another mount one recall. So a
 * pattern counts only after `callsMin` calls, and reaches only as far as it has held.
 */

/** So many records of this length, each so far behind the begin of the one before. */
interface Forecast {
  readonly recordBytes: number;
  readonly strideBytes: number;
  readonly count: number;
}

const callsMin = 32;
const recordsMax = 128;
const recordBytesMax = 1 << 30;
const nothing: Forecast = { recordBytes: 0, strideBytes: 0, count: 0 };

export class WriteAhead {
  /** The last record, which may still grow. */
  #beginBytes = 0;
  #endBytes = 0;
  #recordCalls = 0;
  /** The length of the record before it, and the distance of the two. */
  #recordBytes = 0;
  #strideBytes = 0;
  /** Since one of these two has changed. */
  #strideRecords = 0;
  #strideCalls = 0;

  /** Of the last record, if it is like those before. */
  get missingBytes(): number {
    return this.#strideRecords === 0 ? 0 : Math.max(0, this.#beginBytes + this.#recordBytes - this.#endBytes);
  }

  note(offsetBytes: number, lengthBytes: number): void {
    if (offsetBytes !== this.#endBytes) {
      if (this.#isNextRecord(offsetBytes)) this.#strideRecords++;
      else this.#strideRecords = this.#strideCalls = 0;
      this.#recordBytes = this.#endBytes - this.#beginBytes;
      this.#strideBytes = offsetBytes - this.#beginBytes;
      this.#beginBytes = offsetBytes;
      this.#recordCalls = 0;
    }
    this.#endBytes = offsetBytes + lengthBytes;
    this.#recordCalls++;
    this.#strideCalls++;
  }

  #isNextRecord(offsetBytes: number): boolean {
    return offsetBytes - this.#beginBytes === this.#strideBytes && this.#endBytes - this.#beginBytes === this.#recordBytes;
  }

  /** For a write that is not noted yet. */
  forecast(offsetBytes: number): Forecast {
    if (offsetBytes > this.#endBytes && this.#isNextRecord(offsetBytes) && this.#strideCalls >= callsMin)
      return { recordBytes: this.#recordBytes, strideBytes: this.#strideBytes, count: Math.min(recordsMax, this.#strideRecords + 1) };
    if (offsetBytes !== this.#endBytes || this.#recordCalls < callsMin) return nothing;
    // In parts, because another mount may have begun inside the range.
    const partBytes = Math.floor(Math.min(recordBytesMax, this.#endBytes - this.#beginBytes) / callsMin);
    return { recordBytes: partBytes, strideBytes: partBytes, count: callsMin };
  }
}
