package election_test

import (
	"context"
	"fmt"
	"log"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/sdk/go/election"
)

// One process at a time plans the jobs. The others wait until it ends, and can see where it is.
func Example() {
	ctx := context.Background()
	client, err := raftlock.NewClient()
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	err = election.New(client, nil, "scheduler").Run(ctx, "10.0.0.7:8080", func(ctx context.Context, term *raftlock.Lock) error {
		for ctx.Err() == nil {
			token, err := term.Token()
			if err != nil {
				return err // the term has ended, and Run campaigns again
			}
			fmt.Println("plan a job with token", token)
		}
		return nil
	})
	log.Print(err)
}
