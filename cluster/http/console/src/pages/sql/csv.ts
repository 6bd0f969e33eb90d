// The rows of a result as CSV for a spreadsheet.

import type { Column, Row } from "../../api/types";
import { isNumeric } from "./result";

/** The byte order mark tells Excel that the text is UTF-8. */
export function csvOf(columns: Column[], rows: Row[]): Blob {
  const areNumbers = columns.map(isNumeric);
  const lines = [
    columns.map(({ name }) => textCell(name)),
    ...rows.map((row) =>
      row.map((value, at) => (value === null || areNumbers[at] ? value : textCell(value))),
    ),
  ];
  return new Blob(["\uFEFF", ...lines.map((cells) => `${cells.join(",")}\n`)], {
    type: "text/csv",
  });
}

/** Puts `'` before text that a spreadsheet would run as a formula, as the API's option does. */
function textCell(text: string): string {
  const escaped = text.replace(/^[=+\-@\t\r]/, "'$&");
  return /^$|[",\r\n]/.test(escaped) ? `"${escaped.replaceAll('"', '""')}"` : escaped;
}
