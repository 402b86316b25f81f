/** A sparse array that stays compact with one element and with a hundred million. */
const pageLength = 4096;

export class PagedArray<T> {
  readonly #pages = new Array<(T | undefined)[] | undefined>(1);
  count = 0;
  /** No element has this index or a higher one. */
  end = 0;
  /** No element has a lower index. */
  #beginMin = 0;

  /** The lowest index, or `end`. It does not search again where it has found nothing. */
  begin(): number {
    return (this.#beginMin = this.indexes(this.#beginMin).next().value ?? this.end);
  }

  get(index: number): T | undefined {
    return this.#pages[Math.floor(index / pageLength)]?.[index % pageLength];
  }

  set(index: number, value: T | undefined): void {
    const page = (this.#pages[Math.floor(index / pageLength)] ??= [undefined]);
    this.count += Number(value !== undefined) - Number(page[index % pageLength] !== undefined);
    page[index % pageLength] = value;
    this.end = Math.max(this.end, index + 1);
    this.#beginMin = Math.min(this.#beginMin, index);
  }

  /** The array may change meanwhile. */
  *indexes(begin = 0, end: number = Number.POSITIVE_INFINITY): Generator<number, undefined> {
    for (let index = begin; index < Math.min(end, this.end); index++) {
      const page = this.#pages[Math.floor(index / pageLength)];
      if (page === undefined || index % pageLength >= page.length) index += pageLength - 1 - (index % pageLength);
      else if (page[index % pageLength] !== undefined) yield index;
    }
  }
}
