// The rows of a result as a JSON array of objects.

import type { Column, Row } from "../../api/types";
import { isNumeric } from "./result";

const JSON_NUMBER = /^-?(0|[1-9]\d*)(\.\d+)?(e[+-]?\d+)?$/i;

export function jsonOf(columns: Column[], rows: Row[]): Blob {
  const keys = distinctNames(columns).map((name) => JSON.stringify(name));
  const objects = rows.map((row) => {
    const fields = columns.map((column, at) => `${keys[at]}: ${value(column, row[at] ?? null)}`);
    return `\n  {${fields.join(", ")}}`;
  });
  return new Blob([`[${objects.join(",")}\n]\n`], { type: "application/json" });
}

/** Numbers are copied as text, so that they keep all digits. NaN and the infinities are strings. */
function value(column: Column, text: string | null): string {
  if (text === null) return "null";
  const isJson =
    (isNumeric(column) && JSON_NUMBER.test(text)) || /^(BOOLEAN|ARRAY|MAP|ROW)/.test(column.type);
  return isJson ? text : JSON.stringify(text);
}

/** Appends `_` to a name that an earlier column has, because a parser would drop one value. */
function distinctNames(columns: Column[]): string[] {
  const names = new Set<string>();
  for (let { name } of columns) {
    while (names.has(name)) name += "_";
    names.add(name);
  }
  return [...names];
}
