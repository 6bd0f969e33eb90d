// Loads the names that the editor completes and the side panel lists.

import { query } from "../../api/client";
import type { Column } from "../../api/types";

export interface TableColumns {
  schema: string;
  name: string;
  columns: Column[];
}
export interface Names {
  tables: TableColumns[];
  functions: string[];
}

const COLUMNS = `SELECT table_schema, table_name, column_name, data_type
  FROM information_schema.\`columns\` ORDER BY table_schema, table_name, ordinal_position`;

export async function loadNames(signal: AbortSignal): Promise<Names> {
  type Found = Record<"table_schema" | "table_name" | "column_name" | "data_type", string>;
  const [columns, functions] = await Promise.all([
    query<Found>(COLUMNS, { signal }),
    query<{ name: string }>("SELECT name FROM rainstorm.functions", { signal }),
  ]);
  const tables: TableColumns[] = [];
  for (const { table_schema: schema, table_name: name, column_name, data_type } of columns) {
    const last = tables.at(-1);
    const column = { name: column_name, type: data_type };
    if (last?.schema === schema && last.name === name) last.columns.push(column);
    else tables.push({ schema, name, columns: [column] });
  }
  return { tables, functions: functions.map((it) => it.name) };
}
