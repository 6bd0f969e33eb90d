// Uses a database with pgx, and prints what it reads as JSON.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
)

const insert = "INSERT INTO orders VALUES ($1, $2, $3, $4, $5)"

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func order(id int) []any {
	first, at := "a", time.Date(2020, 1, 2, 3, 4, 5, 6_000_000, time.UTC)
	return []any{id, 2.5, []*string{&first, nil}, map[string]int{"n": id}, at}
}

func main() {
	ctx := context.Background()
	pool := must(pgxpool.New(ctx, os.Args[1]))
	defer pool.Close()
	must(pool.Exec(ctx, `CREATE TABLE orders (
	  id int PRIMARY KEY, price numeric(10, 2), tags text[], doc jsonb, at timestamptz)`))
	batch := &pgx.Batch{}
	batch.Queue(insert, order(1)...)
	batch.Queue(insert, order(2)...)
	must(0, pool.SendBatch(ctx, batch).Close())
	columns := []string{"id", "price", "tags", "doc", "at"}
	must(pool.CopyFrom(ctx, pgx.Identifier{"orders"}, columns, pgx.CopyFromRows([][]any{order(3)})))

	var refusal *pgconn.PgError
	errors.As(pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
		must(tx.Exec(ctx, insert, order(4)...))
		_, err := tx.Exec(ctx, insert, order(1)...)
		return err
	}), &refusal)

	found := must(pool.Query(ctx, "SELECT * FROM orders WHERE id = ANY($1)", []int{3, 4}))
	rows := must(pgx.CollectRows(found, pgx.RowToMap))
	must(0, json.NewEncoder(os.Stdout).Encode(map[string]any{"code": refusal.Code, "rows": rows}))
}
