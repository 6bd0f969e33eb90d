// Shows the rows of a query as a table or a chart.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import type { Column, Row } from "../../api/types";
import { Chart } from "../../components/chart";
import { NoRows } from "../../components/status";
import { Table, type TableColumn } from "../../components/table";
import { count } from "../../format";
import { chartOf } from "./chart-data";
import { isNumeric } from "./result";

const PAGE_ROWS = 200;

interface Props {
  columns: Column[];
  rows: Row[];
  /** The view or the job whose status explains an empty result, as SQL. */
  subject?: string;
}

export function ResultTable({
  columns,
  rows,
  subject,
  label = "Result",
}: Props & { label?: string }): JSX.Element {
  const [limit, setLimit] = useState(PAGE_ROWS);
  const cells = columns.map((column, index): TableColumn<Row> => [
    column.name,
    (row) => row[index] ?? <em class="muted">NULL</em>,
    isNumeric(column) ? "number" : undefined,
  ]);
  return (
    <div class="result">
      <Table
        label={label}
        columns={cells}
        rows={rows.slice(0, limit)}
        empty={subject ? <NoRows subject={subject} /> : "No rows."}
      />
      {rows.length > limit && (
        <p class="empty">
          {count(limit)} of {count(rows.length)} rows are shown.{" "}
          <button onClick={() => setLimit(limit * 5)}>Show more</button>
        </p>
      )}
    </div>
  );
}

export function ResultChart({ columns, rows }: Props): JSX.Element {
  const chart = chartOf(columns, rows);
  return typeof chart === "string" ? (
    <p class="empty">{chart}</p>
  ) : (
    <Chart label="Result" height={340} data={chart} />
  );
}
