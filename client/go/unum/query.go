package unum

import (
	"context"
	"time"
	"unicode/utf8"

	"unum.invalid/unum.git/client/go/internal/pacing"
	"unum.invalid/unum.git/client/go/internal/rows"
	"unum.invalid/unum.git/client/go/internal/wire"
)

const (
	// A healthy replica confirms an unchanged result every 10 seconds, with a read barrier of the second before.
	currentAgeMax = 15 * time.Second

	queryTimeoutMax = 10 * time.Minute
	sqlBytesMax     = 256 << 10
)

// Result is a query's result at one revision. A follower's callers share the rows, and must not change them.
type Result[R any] struct {
	// Rows are in the query's order.
	Rows     []R
	Revision uint64
	// The rows include every write that was acknowledged before ConfirmedAt, apart from the network's delay.
	ConfirmedAt time.Time
	// Err is why a follower was not updating the result when it returned it.
	Err error
	// NodesTotal counts the nodes with rows in the queried tables, and NodesUp those of them that are up.
	NodesUp, NodesTotal int
	Warnings            []Warning

	// Increases with each change of a follower's rows.
	version uint64
	// The ID of the cluster to which the revision belongs.
	cluster string
}

// Warning states a fact about a result, for example that a node is down.
type Warning struct {
	Code    Code
	Message string
	// The remedy, and the node and the table that it concerns. Each may be empty.
	Hint, Node, Table string
}

// IsCurrent reports whether there is no error, and the rows were confirmed in the last 15 seconds.
func (r *Result[R]) IsCurrent() bool {
	return r != nil && r.Err == nil && time.Since(r.ConfirmedAt) <= currentAgeMax
}

// Query runs a SELECT once, with one argument for each ? placeholder. The result includes every write that was
// acknowledged before the call. It has the limits of Follow, and fails over until the deadline of ctx, or for
// 5 seconds without one.
//
// R is a struct whose fields take the columns of the same names, as in NewTable, or map[string]any. Other columns are
// ignored. A pointer field may be NULL, or lack its column.
func Query[R any](ctx context.Context, node *Node, sql string, args ...any) (*Result[R], error) {
	timeout := requestTimeout
	if deadline, ok := ctx.Deadline(); ok {
		timeout = min(time.Until(deadline), queryTimeoutMax)
	}
	request, err := newQueryRequest(sql, args, timeout)
	if err != nil {
		return nil, err
	}

	own, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(node.ctx, cancel)()
	live := newLiveQuery(node, request)
	defer live.close()
	batch, err := live.connect(own, timeout, pacing.Interactive(), false)
	switch {
	case err == nil:
		return resultOf[R](live, batch)
	case node.ctx.Err() != nil:
		return nil, closedError()
	case ctx.Err() != nil:
		return nil, interrupted(ctx, err)
	}

	// The call's own timer can fire just before that of ctx.
	if deadline, ok := ctx.Deadline(); ok && !time.Now().Before(deadline) {
		<-ctx.Done()
		return nil, interrupted(ctx, err)
	}
	return nil, asError(err)
}

func newQueryRequest(sql string, args []any, timeout time.Duration) (*wire.QueryRequest, error) {
	if len(sql) > sqlBytesMax || !utf8.ValidString(sql) {
		return nil, errorf(CodeInvalidRequest, "the query is invalid; use at most %d bytes of UTF-8", sqlBytesMax)
	}
	request := &wire.QueryRequest{Sql: sql, TimeoutMs: uint32(max(timeout.Milliseconds(), 1))}
	err := guard("marshaling of an argument", func() (err error) {
		request.Parameters, err = rows.Parameters(args)
		return err
	})
	if err != nil {
		return nil, errorf(CodeInvalidRequest, "%v", err)
	}
	return request, nil
}

// resultOf decodes the rows that a live query has after a batch.
func resultOf[R any](live *liveQuery, batch *wire.FollowReply) (*Result[R], error) {
	result := describeBatch[R](live, batch)
	err := guard("unmarshaling of a field", func() (err error) {
		result.Rows, err = rows.Decode[R](live.copy.columns, live.copy.rows)
		return err
	})
	if err != nil {
		return nil, errorf(CodeRowMismatch, "cannot decode the result: %v", err)
	}
	return result, nil
}

// describeBatch returns a result without rows.
func describeBatch[R any](live *liveQuery, reply *wire.FollowReply) *Result[R] {
	header := reply.Batch.Header
	result := &Result[R]{
		Revision:    header.Revision,
		ConfirmedAt: time.Now().Add(-time.Duration(reply.Batch.AgeMs) * time.Millisecond),
		NodesUp:     int(header.NodesUp),
		NodesTotal:  int(header.NodesTotal),
		cluster:     live.cursor.Cluster(),
	}
	for _, warning := range reply.Diagnostics {
		result.Warnings = append(result.Warnings,
			Warning{Code(warning.Code), warning.Message, warning.Hint, warning.Node, warning.Table})
	}
	return result
}
