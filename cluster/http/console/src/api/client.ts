// Sends requests to the HTTP API, with the token of the user who has logged in.

import type { Column, ErrorBody, Row } from "./types";

/** The console's own statements set their dialect. Only the editor uses the cluster's default. */
export const OWN_DIALECT = { "table.sql-dialect": "default" };
const BATCH = { ...OWN_DIALECT, "execution.runtime-mode": "batch" };
const TOKEN_KEY = "rainstorm.token";
const TOKEN_NAME_KEY = "rainstorm.token-name";

/** An error that the server has reported, or the loss of the connection. */
export class ApiError extends Error {
  constructor(readonly body: ErrorBody) {
    super(body.message);
  }
}

export function toApiError(error: unknown): ApiError {
  if (error instanceof ApiError) return error;
  return new ApiError({ code: "disconnected", message: "the master does not answer" });
}

export interface Options {
  query?: Record<string, string | number | boolean | undefined>;
  /** The request is a POST if it has a body. */
  body?: unknown;
  signal?: AbortSignal;
  authorization?: string;
  headers?: Record<string, string>;
}

export function hasToken(): boolean {
  return sessionStorage.getItem(TOKEN_KEY) !== null;
}

export function urlOf(path: string, query: Options["query"] = {}): string {
  const given = Object.entries(query).filter(([, value]) => value !== undefined && value !== "");
  const parameters = new URLSearchParams(given.map(([name, value]) => [name, String(value)]));
  return `api/v1/${path}?${parameters.toString()}`;
}

export async function send(path: string, options: Options = {}): Promise<Response> {
  const token = sessionStorage.getItem(TOKEN_KEY);
  const authorization = options.authorization ?? (token && `Bearer ${token}`);
  const response = await fetch(urlOf(path, options.query), {
    method: options.body === undefined ? "GET" : "POST",
    headers: {
      "content-type": "application/json",
      ...(authorization && { authorization }),
      ...options.headers,
    },
    body: JSON.stringify(options.body),
    signal: options.signal,
  });
  if (response.ok) return response;
  throw new ApiError(((await response.json()) as { error: ErrorBody }).error);
}

export async function call<T>(path: string, options?: Options): Promise<T> {
  return (await (await send(path, options)).json()) as T;
}

/** Runs a bounded statement without starting a job, and returns its rows as objects. */
export async function query<T>(sql: string, options: Options = {}): Promise<T[]> {
  const body = { sql, settings: BATCH };
  const { columns, rows } = await call<{ columns: Column[]; rows: unknown[][] }>("statements", {
    ...options,
    body,
  });
  return rows.map((row) => Object.fromEntries(columns.map(({ name }, at) => [name, row[at]])) as T);
}

/** Runs a bounded query, and returns its values as text, for showing them. */
export function queryAsText(
  sql: string,
  signal: AbortSignal,
): Promise<{ columns: Column[]; rows: Row[]; warnings: string[] }> {
  return call("statements", { body: { sql, strings: true, settings: BATCH }, signal });
}

/** Exchanges a password for a restricted token, so that the page keeps no lasting credentials. */
export async function logIn(user: string, password: string): Promise<void> {
  const bytes = new TextEncoder().encode(`${user}:${password}`);
  const authorization = `Basic ${btoa(String.fromCharCode(...bytes))}`;
  const name = `console_${Date.now().toString(36)}`;
  const sql = `CREATE TOKEN ${name} EXPIRES IN '12 h' RESTRICTED`;
  const [row] = await query<{ token: string }>(sql, { authorization });
  sessionStorage.setItem(TOKEN_KEY, row?.token ?? "");
  sessionStorage.setItem(TOKEN_NAME_KEY, name);
}

export function forgetToken(): void {
  sessionStorage.removeItem(TOKEN_KEY);
}

export async function logOut(): Promise<void> {
  await query(`DROP TOKEN IF EXISTS ${sessionStorage.getItem(TOKEN_NAME_KEY)}`).finally(
    forgetToken,
  );
}
