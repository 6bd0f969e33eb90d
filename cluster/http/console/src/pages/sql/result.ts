// The current rows of a query, as its events arrive.

import type { Announcement, Column, Row, SortKey } from "../../api/types";

/** The most rows that the page keeps. */
export const ROWS_MAX = 20_000;

export function isNumeric({ type }: Column): boolean {
  return /^(TINYINT|SMALLINT|INT|BIGINT|FLOAT|DOUBLE|DECIMAL)/.test(type);
}

export class Result {
  readonly columns: Column[];
  /** The number of rows or changes that have arrived. */
  received = 0;
  private appended: Row[] = [];
  /** The copies of each row of an updating result, by the row's text. */
  private readonly copies = new Map<string, { row: Row; count: number }>();

  constructor(readonly announcement: Announcement) {
    this.columns = announcement.columns.slice(announcement.changes ? 1 : 0);
  }

  /** Whether the page cannot keep more rows. Only an unbounded, appending result drops old ones. */
  get isFull(): boolean {
    return this.copies.size > ROWS_MAX || (this.announcement.bounded && this.received > ROWS_MAX);
  }

  add(rows: Row[]): void {
    this.received += rows.length;
    if (!this.announcement.changes) {
      const all = this.appended.concat(rows);
      this.appended = this.announcement.bounded ? all.slice(0, ROWS_MAX) : all.slice(-ROWS_MAX);
      return;
    }
    for (const [op, ...row] of rows) {
      const key = JSON.stringify(row);
      const count = (this.copies.get(key)?.count ?? 0) + (op?.startsWith("-") ? -1 : 1);
      if (count === 0) this.copies.delete(key);
      else this.copies.set(key, { row, count });
    }
  }

  /** Returns the rows: an updating result sorted, and an unbounded one with the newest first. */
  rows(): Row[] {
    const { bounded, changes, order_by } = this.announcement;
    if (!changes) return bounded ? this.appended : this.appended.toReversed();
    const rows = [...this.copies.values()].flatMap(({ row, count }) =>
      Array<Row>(Math.max(count, 0)).fill(row),
    );
    // Sorting by all columns keeps a row in its place while its aggregates change.
    const keys = [
      ...order_by.map((key) => ({ ...key, column: key.column - 1 })),
      ...this.columns.map((_, column) => ({ column, descending: false, nulls_first: false })),
    ];
    return rows.sort((one, other) =>
      keys.reduce((order, key) => order || this.compare(key, one, other), 0),
    );
  }

  private compare({ column, descending, nulls_first }: SortKey, one: Row, other: Row): number {
    const [left, right, described] = [
      one[column] ?? null,
      other[column] ?? null,
      this.columns[column],
    ];
    if (left === right) return 0;
    if (left === null || right === null) return (left === null) === nulls_first ? -1 : 1;
    const order =
      (described && isNumeric(described) && Number(left) - Number(right)) ||
      (left < right ? -1 : 1);
    return descending ? -order : order;
  }
}
