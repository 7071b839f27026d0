// Command app calls the recipe for pgx. With a driver and a data source as arguments, it runs goose instead.
package main

import (
	"context"
	"log"
	"os"

	_ "github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5/pgxpool"
	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/pressly/goose/v3"

	raftlock "github.com/raftlock/raftlock/sdk/go"
)

func main() {
	if len(os.Args) == 3 {
		db, err := goose.OpenDBWithDriver(os.Args[1], os.Args[2])
		must(err)
		must(goose.Up(db, "migrations"))
		return
	}
	ctx := context.Background()
	pool, err := pgxpool.New(ctx, "")
	must(err)
	client, err := raftlock.NewClient()
	must(err)
	must(addLine(ctx, client, pool, os.Getenv("LINE")))
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
