package cli

import (
	_ "embed"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/raftlock/raftlock/cmd/internal/exitcode"
)

var (
	//go:embed fences/postgres.sql
	postgresFence string
	//go:embed fences/mysql.sql
	mysqlFence string
	//go:embed fences/redis.lua
	redisFence string
)

func newFence() *cobra.Command {
	fences := map[string]string{"postgres": postgresFence, "mysql": mysqlFence, "mariadb": mysqlFence, "redis": redisFence, "valkey": redisFence}
	stores := slices.Sorted(maps.Keys(fences))
	return &cobra.Command{
		Use:   "fence STORE",
		Short: "Print the code with which a database refuses stale tokens",
		Long: `Prints SQL for postgres, mysql or mariadb, or a Lua script for redis or valkey. It connects to
nothing: give the output to the store's client or to your migration tool. Installing it again is
harmless. docs/fencing.md says how to call it. In PostgreSQL, each table also needs the
triggers from that page.`,
		Example: `  raftlock fence postgres | psql --set ON_ERROR_STOP=1
  raftlock fence mysql | mysql shop
  raftlock fence redis > fence.lua`,
		ValidArgs: stores,
		Args:      cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			store := strings.Join(args, " ")
			fence, ok := fences[store]
			if !ok {
				return exit(exitcode.Usage, fmt.Errorf("the store must be one of %s, got %q", strings.Join(stores, ", "), store))
			}
			_, err := io.WriteString(cmd.OutOrStdout(), fence)
			return err
		},
	}
}
