import type { ComponentChildren, JSX } from "preact";

/** A column: its title, its cell for a row, and the class of both. */
export type TableColumn<T> = [
  string,
  (row: T) => ComponentChildren,
  ("number" | "words" | "wrap")?,
];

export interface TableProps<T> {
  label: string;
  columns: TableColumn<T>[];
  /** `undefined` while the rows are loading. */
  rows: T[] | undefined;
  empty: string | JSX.Element;
  /** Keeps the focus on its row when rows are inserted. */
  keyOf?: (row: T) => string;
}

export function Table<T>({ label, columns, rows, empty, keyOf }: TableProps<T>): JSX.Element {
  return (
    <div class="scroll" tabIndex={0} role="group" aria-label={label}>
      <table aria-label={label}>
        <thead>
          <tr>
            {columns.map(([title, , kind]) => (
              <th scope="col" class={kind}>
                {title}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows?.map((row, index) => (
            <tr key={keyOf?.(row) ?? index}>
              {columns.map(([, cell, kind]) => (
                <td class={kind}>{cell(row)}</td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
      {!rows?.length &&
        (typeof empty === "string" ? <p class="empty">{rows ? empty : "Loading…"}</p> : empty)}
    </div>
  );
}
