package unum

import (
	"context"
	"errors"
	"fmt"
	"time"

	"unum.invalid/unum.git/client/go/internal/rows"
	"unum.invalid/unum.git/client/go/internal/wire"
)

// The bounds of the time that a push waits for a provider, which is otherwise half the interval. The upper one is
// below the 15 seconds in which a new lease needs its first push.
const (
	providerTimeoutMin = time.Second
	providerTimeoutMax = 10 * time.Second
)

// snapshot has all rows of one table at one moment. They never change.
type snapshot struct {
	schema      *wire.TableSchema
	rows        rows.Encoded
	collectedAt time.Time
}

// tableSource is a table of a running node. Only the runner uses it.
type tableSource struct {
	schema      *wire.TableSchema
	declaration declaration
	fill        func(context.Context, *rows.Buffer) error

	// The provider's current call, which may have outlasted its push.
	call chan reading
	// The size of the previous rows.
	bytes int
	// Whether the cluster has stored this process's rows.
	isAcknowledged bool
}

type reading struct {
	snapshot snapshot
	err      error
}

func providerTimeout(interval time.Duration) time.Duration {
	return min(max(interval/2, providerTimeoutMin), providerTimeoutMax)
}

// collect calls all providers concurrently, and returns the snapshots and the causes for the tables that have none.
func (n *Node) collect(ctx context.Context, timeout time.Duration) ([]snapshot, map[string]error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	late := fmt.Errorf("the provider has not returned within %s", timeout)

	failures := map[string]error{}
	var started []*tableSource
	for _, table := range n.tables {
		// The rows of a late call are outdated, and are discarded.
		if table.call != nil && len(table.call) == 0 {
			failures[table.schema.Name] = late
			continue
		}
		table.start(ctx, &n.calls)
		started = append(started, table)
	}

	var snapshots []snapshot
	for _, table := range started {
		result, hasReturned := table.await(ctx)
		switch {
		case !hasReturned:
			failures[table.schema.Name] = late
		case result.err != nil:
			failures[table.schema.Name] = result.err
		default:
			table.bytes = len(result.snapshot.rows)
			snapshots = append(snapshots, result.snapshot)
		}
	}
	return snapshots, failures
}

// awaitProviders gives the calls of an interrupted push time to return, so that the last push can repeat them.
func (n *Node) awaitProviders(ctx context.Context) {
	for _, table := range n.tables {
		if table.call != nil && table.hasCounters() {
			table.await(ctx)
		}
	}
}

func (t *tableSource) hasCounters() bool {
	return len(t.declaration.counters) > 0
}

func (t *tableSource) start(ctx context.Context, calls *tasks) {
	call := make(chan reading, 1)
	t.call = call
	buffer := rows.NewBuffer(t.bytes + t.bytes/16)

	calls.start(func() {
		result := reading{err: errors.New("the provider has ended its goroutine")}
		defer func() { call <- result }()
		err := guard("provider", func() error { return t.fill(ctx, buffer) })
		result = reading{snapshot{t.schema, buffer.Rows(), time.Now()}, err}
	})
}

func (t *tableSource) await(ctx context.Context) (result reading, hasReturned bool) {
	select {
	case result = <-t.call:
	case <-ctx.Done():
		// Another provider may have used up the time.
		if len(t.call) == 0 {
			return result, false
		}
		result = <-t.call
	}
	t.call = nil
	return result, true
}

// snapshotOf encodes one of the SDK's own tables.
func snapshotOf[R any](name string, values []R) (snapshot, error) {
	encoder, err := rows.NewEncoder[R]()
	if err != nil {
		return snapshot{}, err
	}
	var buffer rows.Buffer
	err = encoder.Encode(&buffer, values)
	return snapshot{&wire.TableSchema{Name: name, Columns: encoder.Columns}, buffer.Rows(), time.Now()}, err
}
