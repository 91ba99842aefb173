package unum_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"unum.invalid/unum.git/client/go/internal/testcluster"
	"unum.invalid/unum.git/client/go/unum"
)

type origin struct {
	PeerIP netip.Addr
}

type everything struct {
	origin
	IsOpen    bool
	Small     int8
	Large     uint64
	Ratio     float64
	Name      string `unum:"title"`
	Blob      []byte
	StartedAt time.Time
	EndedAt   time.Time
	Took      time.Duration
	Limit     *int
	Tags      []string
	Retries   map[string]int
	Nested    queue
	Raw       json.RawMessage
	Omitted   func() `unum:"-"`
}

func TestEachFieldTypeBecomesItsColumnAndDecodesAgain(t *testing.T) {
	cluster := testcluster.Start(t, 1)
	row := everything{
		origin:    origin{netip.MustParseAddr("10.0.0.7")},
		IsOpen:    true,
		Small:     -128,
		Large:     math.MaxUint64,
		Ratio:     0.25,
		Name:      "größe",
		Blob:      []byte{0, 255},
		StartedAt: time.Date(2026, 3, 4, 5, 6, 7, 8000, time.UTC),
		Took:      1500 * time.Millisecond,
		Retries:   map[string]int{"smtp": 3},
		Nested:    queue{"mail", 12},
		Raw:       json.RawMessage(`{"a":1}`),
	}
	node := start(t, configOf(t, cluster.Endpoints...), unum.NewTable("jobs", func() []everything { return []everything{row} }))
	push(t, node)

	cluster.Expect("SELECT peer_ip, small, large, ratio, title, HEX(`blob`), took, tags, retries, nested, raw FROM cluster_jobs",
		`10.0.0.7|-128|18446744073709551615|0.25|größe|00FF|1.5|[]|{"smtp":3}|{"Name":"mail","Depth":12}|{"a":1}`)
	cluster.Expect("SELECT COUNT(*) FROM cluster_jobs WHERE is_open AND ended_at IS NULL AND `limit` IS NULL "+
		"AND started_at = TIMESTAMP '2026-03-04 05:06:07.000008'", "1")

	result, err := unum.Query[everything](limited(t), node, "SELECT * FROM cluster_jobs WHERE started_at = ? AND took = ?",
		row.StartedAt, row.Took)
	check(t, err)
	want := row
	want.Tags = []string{}
	if !reflect.DeepEqual(result.Rows, []everything{want}) {
		t.Errorf("got %+v\nwant %+v", result.Rows, want)
	}
}

func TestTagsDeclareTheKeyCountersAndRoles(t *testing.T) {
	type route struct {
		Path   string        `unum:"route,key"`
		Bytes  uint64        `unum:",counter"`
		Calls  uint64        `unum:",counter,requests"`
		Errors uint64        `unum:",failures"`
		Time   time.Duration `unum:"seconds,seconds"`
	}
	cluster := testcluster.Start(t, 1)
	push(t, start(t, configOf(t, cluster.Endpoints...), unum.NewTable("http", func() []route { return nil })))

	cluster.Expect(`SELECT table_name, key_columns, counter_columns, requests_column, failures_column, seconds_column
		FROM cluster_table_declarations`, "http|route|bytes,calls,errors,seconds|calls|errors|seconds")
}

type explosive struct{ Fuse int }

func (explosive) MarshalText() ([]byte, error) { panic("boom") }

type nilError struct{ text string }

func (e *nilError) Error() string { return e.text }

func TestFaultOfAProviderMakesOnlyItsTableStale(t *testing.T) {
	cluster := testcluster.Start(t, 1)
	cancelled := make(chan struct{})
	cancel := sync.OnceFunc(func() { close(cancelled) })
	failing := func(name string, provider func(context.Context) error) unum.Part {
		return unum.NewTableContext(name, func(ctx context.Context) ([]queue, error) { return nil, provider(ctx) })
	}
	config := configOf(t, cluster.Endpoints...)
	config.Interval = 2 * time.Second
	node := start(t, config,
		unum.NewTable("queues", oneQueue),
		failing("fails", func(context.Context) error { return fmt.Errorf("\xff%w", errors.ErrUnsupported) }),
		failing("panics", func(context.Context) error { panic("bug") }),
		failing("typed_nil", func(context.Context) error { return (*nilError)(nil) }),
		failing("exits", func(context.Context) error {
			runtime.Goexit()
			return nil
		}),
		failing("blocks", func(ctx context.Context) error {
			<-ctx.Done()
			cancel()
			return errors.New("has not returned within 1s")
		}),
		unum.NewTable("bad_text", func() []queue { return []queue{{"\xff", 1}} }),
		unum.NewTable("nil_row", func() []*queue { return []*queue{nil} }),
		unum.NewTable("huge_row", func() []queue { return []queue{{strings.Repeat("x", 1<<20), 1}} }),
		unum.NewTable("marshals", func() []struct{ Value explosive } { return make([]struct{ Value explosive }, 1) }))
	push(t, node)
	<-cancelled

	cluster.Expect("SELECT name, status FROM cluster_queues", "mail|up")
	for table, want := range map[string]string{
		"fails":     "unsupported operation",
		"panics":    "the provider panicked: bug",
		"typed_nil": "nil pointer dereference",
		"exits":     "has ended its goroutine",
		"blocks":    "has not returned within 1s",
		"bad_text":  "row 1, column name: the text is not valid UTF-8",
		"nil_row":   "row 1 is nil",
		"huge_row":  "the limit is 64 KiB",
		"marshals":  "boom",
	} {
		expectText(t, node.Status().TableErrors[table], want)
		expectText(t, cluster.SQL("SELECT message FROM cluster_agents WHERE table_name = '"+table+"'"), want)
	}
	if !errors.Is(node.Status().TableErrors["fails"], errors.ErrUnsupported) {
		t.Error("the status has lost the provider's own error")
	}
}

func TestLargeAndUnchangedTablesArriveWhole(t *testing.T) {
	cluster := testcluster.Start(t, 1)
	var depth atomic.Int64
	depth.Store(1)
	filled := func(name string, count, nameBytes int) unum.Part {
		return unum.NewTable(name, func() (rows []queue) {
			for range count {
				rows = append(rows, queue{strings.Repeat("x", nameBytes), int(depth.Load())})
			}
			return rows
		})
	}
	config := configOf(t, cluster.Endpoints...)
	config.Interval = time.Hour
	node := start(t, config, filled("many", 10_001, 1), filled("wide", 30, 40_000), unum.NewTable("queues", oneQueue))
	const sums = "SELECT (SELECT SUM(depth) FROM cluster_many), (SELECT SUM(depth) FROM cluster_wide)"

	push(t, node)
	cluster.Expect(sums, "10001|30")
	depth.Store(2)
	push(t, node)
	cluster.Expect(sums, "20002|60")

	// The next push refers to rows that the catalog no longer has.
	cluster.SQL("DROP TABLE cluster_queues")
	push(t, node)
	cluster.Expect("SELECT name FROM cluster_queues", "mail")
	cluster.Expect("SELECT COUNT(*) FROM cluster_agents WHERE node_id = 'web_1'", "0")
}

func TestSettingsThatDoNotFitBesideTheTablesTakeAMessageOfTheirOwn(t *testing.T) {
	cluster := testcluster.Start(t, 1)
	parts := []unum.Part{unum.NewTable("queues", func() []queue {
		return slices.Repeat([]queue{{strings.Repeat("x", 1000), 1}}, 250)
	})}
	for number := range 100 {
		parts = append(parts, unum.NewSetting(fmt.Sprint("size", number), 1).Description(strings.Repeat("x", 3000)))
	}
	push(t, start(t, configOf(t, cluster.Endpoints...), parts...))

	cluster.Expect("SELECT status, COUNT(*) FROM cluster_queues GROUP BY status", "up|250")
	cluster.Expect("SELECT status, COUNT(*) FROM cluster_config WHERE node_type = 'web' GROUP BY status", "up|100")
	cluster.SQL("SET CONFIG web size99 = 2 WAIT")
}

func TestHistogramCountsConcurrentAndMalformedObservations(t *testing.T) {
	cluster := testcluster.Start(t, 1)
	latency := unum.NewHistogram("latency", []string{"route"}, 1)
	node := start(t, configOf(t, cluster.Endpoints...), latency)

	var observers sync.WaitGroup
	for range 4 {
		observers.Go(func() {
			for range 1000 {
				latency.Observe(1, "/")
			}
			latency.Observe(2, "/\xff")
			latency.Observe(2)
			latency.Observe(2, "/", "extra")
		})
	}
	push(t, node)
	observers.Wait()
	push(t, node)

	cluster.Expect("SELECT route, count FROM cluster_latency ORDER BY HEX(route), le",
		"(other)|0", "(other)|8", "/|4000", "/|4000", "/\ufffd|0", "/\ufffd|4")
}

func TestObserveDoesNotAllocateForAKnownSeries(t *testing.T) {
	latency := unum.NewHistogram("latency", []string{"route", "method"})
	if allocations := testing.AllocsPerRun(100, func() { latency.Observe(0.3, "/users", "GET") }); allocations > 0 {
		t.Errorf("Observe allocates %v times", allocations)
	}
}

func TestNodeInfoAgreesWithTheReplicasOwnReading(t *testing.T) {
	cluster := testcluster.Start(t, 1)
	config := configOf(t, cluster.Endpoints...)
	config.Interval = 300 * time.Millisecond
	start(t, config)

	const facts = "SELECT ip, hostname, os, kernel, arch, cores, physical_cores, memory_total, swap_total, disk_total, " +
		"cpu_limit, memory_limit, pids_limit FROM cluster_node_infos WHERE "
	cluster.Await("SELECT COUNT(*) FROM cluster_node_infos WHERE cpu BETWEEN 0 AND 100 AND net >= 0 AND load1 >= 0 "+
		"AND process_cpu >= 0 AND process_memory > 1000000 AND process_threads > 1 AND process_open_files > 2 "+
		"AND started_at BETWEEN NOW() - INTERVAL 1 HOUR AND NOW() AND id = 'web_1'", "1")
	cluster.Await("SELECT COUNT(*) FROM cluster_node_infos", "2")
	// A replica publishes the address on which it listens.
	_, want, _ := strings.Cut(cluster.SQL(facts+"node_type = 'unum'"), "|")
	if ip, got, _ := strings.Cut(cluster.SQL(facts+"id = 'web_1'"), "|"); got != want || ip == "" {
		t.Errorf("got %s at %q\nwant %s", got, ip, want)
	}
}
