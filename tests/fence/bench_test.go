package fence

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// One holder has 8 connections, and waits for 20 ms in each transaction.
func BenchmarkOneHolder(b *testing.B) {
	for _, s := range []store{startPostgres(b), startMySQL(b)} {
		s.connect(b).run(s.alone("report", 1))
		for _, way := range []struct{ name, first string }{{"unfenced", "SELECT 1;"}, {"fenced", s.fence("report", 1)}} {
			b.Run(string(s.Kind)+"/"+way.name, func(b *testing.B) {
				pool := make([]client, 8)
				for i := range pool {
					pool[i] = s.connect(b)
					pool[i].run("SELECT 1;")
				}
				b.ResetTimer()
				var begun atomic.Int64
				var all sync.WaitGroup
				for _, c := range pool {
					all.Go(func() {
						for begun.Add(1) <= int64(b.N) {
							_, err := c.do("BEGIN;" + way.first)
							<-time.After(20 * time.Millisecond)
							if _, commitErr := c.do("COMMIT;"); err != nil || commitErr != nil {
								b.Error(err, commitErr)
							}
						}
					})
				}
				all.Wait()
				b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "transactions/s")
			})
		}
	}
}

// BenchmarkResources times a transaction that only checks a token, in stores that know few and many resources. It
// takes turns with an unfenced query, which shows the time of the client and of the round trip.
func BenchmarkResources(b *testing.B) {
	for _, s := range []store{startPostgres(b), startMySQL(b), startRedis(b)} {
		random, token := rand.New(rand.NewPCG(1, 0)), 1
		var names []string
		for _, size := range []int{100, 10_000} {
			b.Run(fmt.Sprint(s.Kind, "/", size), func(b *testing.B) {
				c, unfenced := s.connect(b), "BEGIN;SELECT 1;COMMIT;"
				if s.Kind == redis {
					unfenced = "PING"
				}
				for len(names) < size {
					names = append(names, fmt.Sprintf("%016x", random.Uint64()))
					c.run(s.alone(names[len(names)-1], token))
				}
				var took [3][]float64
				for b.Loop() {
					token++
					fenced := s.alone(names[random.IntN(size)], token)
					for i, statement := range []string{unfenced, fenced, fenced} {
						began := time.Now()
						c.run(statement)
						took[i] = append(took[i], 1000*time.Since(began).Seconds())
					}
				}
				for i, way := range []string{"unfenced", "higher-token", "same-token"} {
					slices.Sort(took[i])
					b.ReportMetric(took[i][len(took[i])/2], way+"-median-ms")
				}
			})
		}
	}
}

// BenchmarkRequired compares transactions that fence and update some rows: with the fence of 0.5.0, with
// today's, and with each trigger. They take turns, so that other work on the host slows them alike.
func BenchmarkRequired(b *testing.B) {
	s := startPostgres(b, "max_locks_per_transaction=256")
	const trigger = "CREATE TRIGGER fenced BEFORE UPDATE ON orders FOR EACH %s EXECUTE FUNCTION raftlock_required(%s);"
	ways := []struct{ name, install string }{
		{"released", releasedFence(b)},
		{"plain", source(b, postgres)},
		{"table", source(b, postgres) + fmt.Sprintf(trigger, "STATEMENT", "'order-1'")},
		{"row", source(b, postgres) + fmt.Sprintf(trigger, "ROW", "'order-', 'id'")},
	}
	clients := make([]client, len(ways))
	for i, way := range ways {
		clients[i] = s.connect(b)
		clients[i].run(fmt.Sprintf("CREATE SCHEMA %q; SET search_path = %[1]q;", way.name) +
			"CREATE TABLE orders (id int PRIMARY KEY, n int); INSERT INTO orders SELECT generate_series(1, 10000), 0;" + way.install)
	}
	for _, size := range []struct{ name, work string }{
		{"one", fenceOrder(1) + "UPDATE orders SET n = n + 1 WHERE id = 1;"},
		{"10000", "SELECT count(raftlock_fence('order-' || id, 5)) FROM orders; UPDATE orders SET n = n + 1;"},
	} {
		b.Run(size.name, func(b *testing.B) {
			took := make([][]float64, len(ways))
			for b.Loop() {
				for i, c := range clients {
					began := time.Now()
					c.run("BEGIN;" + size.work + "COMMIT;")
					took[i] = append(took[i], 1000*time.Since(began).Seconds())
				}
			}
			for i, way := range ways {
				slices.Sort(took[i])
				b.ReportMetric(took[i][len(took[i])/2], way.name+"-median-ms")
			}
		})
	}
}
