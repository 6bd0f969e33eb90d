// The current rows of a query, as its events arrive.

import type { Announcement, Column, Row, SortKey } from "../../api/types";

/** The most rows that the page keeps. */
export const ROWS_MAX = 20_000;

export function isNumeric({ type }: Column): boolean {
  return /^(TINYINT|SMALLINT|INT|BIGINT|FLOAT|DOUBLE|DECIMAL)/.test(type);
}

export function isTime({ type }: Column): boolean {
  return /^(TIMESTAMP|DATE)/.test(type);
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
    return sorted(
      this.columns,
      rows,
      order_by.map((key) => ({ ...key, column: key.column - 1 })),
    );
  }
}

/** The current rows of a relation, from the changes that SUBSCRIBE returns. */
export class SubscribedResult extends Result {
  constructor(announcement: Announcement) {
    const columns = withoutTimestamp(announcement.columns);
    // If the rows begin with a time, as windows do, the newest come first.
    const isByTime = columns[1] && isTime(columns[1]);
    const order_by = isByTime ? [{ column: 1, descending: true, nulls_first: false }] : [];
    super({ ...announcement, changes: true, columns, order_by });
  }

  override add(changes: Row[]): void {
    super.add(changes.filter(([op]) => op !== "progress").map(withoutTimestamp));
  }
}

/** Removes the column after `op`, which has the timestamp or the checkpoint of a change. */
function withoutTimestamp<T>(columns: T[]): T[] {
  return columns.toSpliced(1, 1);
}

/** Sorts by the keys and then by all columns, which keeps a row in place while its aggregates change. */
export function sorted(columns: Column[], rows: Row[], keys: SortKey[]): Row[] {
  const all = [
    ...keys,
    ...columns.map((_, column) => ({ column, descending: false, nulls_first: false })),
  ];
  return rows.toSorted((one, other) =>
    all.reduce((order, key) => order || compare(columns, key, one, other), 0),
  );
}

function compare(columns: Column[], key: SortKey, one: Row, other: Row): number {
  const { column, descending, nulls_first } = key;
  const [left, right, described] = [one[column] ?? null, other[column] ?? null, columns[column]];
  if (left === right) return 0;
  if (left === null || right === null) return (left === null) === nulls_first ? -1 : 1;
  const order =
    (described && isNumeric(described) && Number(left) - Number(right)) || (left < right ? -1 : 1);
  return descending ? -order : order;
}
