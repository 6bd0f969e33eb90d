// Uses a database with node-postgres, and prints what it reads as JSON.
import pg from "pg";

const pool = new pg.Pool({ connectionString: process.argv[2] });
await pool.query(`CREATE TABLE orders (
  id int PRIMARY KEY, price numeric(10, 2), tags text[], doc jsonb, at timestamptz)`);
const insert = { name: "insert", text: "INSERT INTO orders VALUES ($1, $2, $3, $4, $5)" };
const order = (id) => [id, "2.50", ["a", null], { n: id }, new Date("2020-01-02T03:04:05.006Z")];
await Promise.all([1, 2, 3].map((id) => pool.query({ ...insert, values: order(id) })));

const client = await pool.connect();
await client.query("BEGIN");
await client.query({ ...insert, values: order(4) });
const code = await client.query({ ...insert, values: order(1) }).catch((error) => error.code);
await client.query("ROLLBACK");
client.release();

const { rows } = await pool.query("SELECT * FROM orders WHERE id = ANY($1)", [[3, 4]]);
console.log(JSON.stringify({ code, rows }));
await pool.end();
