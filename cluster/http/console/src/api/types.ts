// The parts of the API's responses that the console uses. openapi.json describes all of them.

export interface ErrorBody {
  code: string;
  message: string;
  sql_state?: string;
  detail?: string;
  hint?: string;
  line?: number;
  column?: number;
}
export interface Session {
  user: string | null;
  role: "none" | "reader" | "writer" | "admin";
  version: string;
}
export interface Column {
  name: string;
  type: string;
}
/** The console asks for strings, because a JavaScript number cannot hold every BIGINT. */
export type Row = (string | null)[];
export interface SortKey {
  column: number;
  descending: boolean;
  nulls_first: boolean;
}
export interface Announcement {
  columns: Column[];
  bounded: boolean;
  changes: boolean;
  order_by: SortKey[];
  /** The job of an unbounded query. */
  job?: string;
}

export interface Job {
  id: string;
  name: string;
  state: string;
  started_ms: number;
  ended_ms: number | null;
  rows_in: number;
  rows_out: number;
  late_rows: number;
  checkpoint: number;
  parallelism: number;
  restarts: number;
  error: string | null;
  user: string | null;
}
export interface Operator {
  name: string;
  rows_in: number;
  rows_out: number;
  busy_ms: number;
  state_bytes: number;
  spilled_bytes: number;
  late_rows: number;
  watermark_ms: number | null;
}
export interface Subtask {
  index: number;
  node: string;
  rows_in: number;
  rows_out: number;
  busy_ms: number;
  idle_ms: number;
  back_pressured_ms: number;
  state_bytes: number;
}
export interface Stage {
  id: number;
  source: string | null;
  sink: string | null;
  tasks: number;
  nodes: string[];
  busy_ms: number;
  idle_ms: number;
  back_pressured_ms: number;
  operators: Operator[];
  subtasks: Subtask[];
}
export interface Split {
  split: string;
  watermark_ms: number | null;
}
export interface Source {
  table: string;
  accepted_rows: number;
  rejected_rows: number;
  lag_records: number | null;
  watermark: { held_by: Split | null; advanced_by: Split | null } | null;
}
export interface Checkpoint {
  number: number;
  state: string;
  triggered_ms: number;
  duration_ms: number;
  state_bytes: number;
  error: string | null;
}
export interface JobDetails extends Job {
  sql: string | null;
  now_ms: number;
  generation: number;
  attempt: number;
  stages: Stage[];
  edges: { from: number; to: number; partitioning: string }[];
  sources: Source[];
  checkpoints: Checkpoint[];
  recent_restarts: { time_ms: number | null; cause: string }[];
}

export interface Member {
  name: string;
  state: string;
  admin_state: string | null;
  roles: string[];
  slots: number;
  address: string;
  zone: string | null;
  version: string;
  since_ms: number;
  rtt_ms: number | null;
}
export interface Masters {
  term: number;
  masters: { name: string; role: string; state: string; lag: number | null }[];
}
export interface RingNode {
  name: string;
  state: string;
  zone: string | null;
  share: number;
  points: number[];
  chunks: number | null;
  bytes: number | null;
  free_bytes: number | null;
}
export interface Ring {
  replicas: number;
  nodes: RingNode[];
}
export interface FileEntry {
  name: string;
  path: string;
  is_directory: boolean;
  is_system: boolean;
  size: number | null;
  modified_ms: number | null;
}
export interface LogLine {
  time_ms: number;
  node: string;
  number: number;
  level: string;
  message: string;
  fields: Record<string, string>;
}
