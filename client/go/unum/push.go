package unum

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"unum.invalid/unum.git/client/go/internal/pacing"
	"unum.invalid/unum.git/client/go/internal/rows"
	"unum.invalid/unum.git/client/go/internal/transport"
	"unum.invalid/unum.git/client/go/internal/wire"
)

const (
	pushBytesMax = 512 << 10
	partRowsMax  = 10_000

	// Covers the framing of a table in a push, or its entry in the list of refused tables.
	tableOverheadBytes = reasonBytesMax + 128

	// Marks a table that could not be collected.
	stalePrefix = "stale: "
)

var errRowsNeeded = errorf(CodeInternal, "the replica requested rows that were already sent")

type storedTable struct {
	rows     rows.Encoded
	revision uint64
}

// push sends one set of tables, which become visible together. Large tables take several messages.
type push struct {
	node     *Node
	lease    *lease
	backoff  *pacing.Backoff
	isUrgent bool
	// The causes for the tables that are left out, by name.
	refused map[string]string
	notes   []string
}

// send returns the revision of the last message. Tables whose rows the cluster has are only named.
func (p *push) send(ctx context.Context, tables []snapshot) (revision uint64, err error) {
	// After a failure, the cluster may have either the old rows or the new ones.
	stored := p.lease.stored
	p.lease.stored = nil

	revision, err = p.sendChanged(ctx, tables, stored)
	if errors.Is(err, errRowsNeeded) && len(stored) > 0 {
		return p.sendChanged(ctx, tables, nil)
	}
	return revision, err
}

func (p *push) sendChanged(ctx context.Context, tables []snapshot, stored map[string]storedTable) (uint64, error) {
	last := &wire.Push{}
	next := map[string]storedTable{}
	var changed []snapshot
	for _, table := range tables {
		name := table.schema.Name
		if _, isRefused := p.refused[name]; isRefused {
			continue
		}
		known, isKnown := stored[name]
		if !isKnown || !known.rows.Equal(table.rows) {
			changed = append(changed, table)
			continue
		}
		next[name] = known
		last.Unchanged = append(last.Unchanged,
			&wire.UnchangedTable{Table: name, Revision: known.revision, CollectedAtUs: table.collectedAt.UnixMicro()})
	}

	// Small tables fill the last message. The others send their rows ahead, and only an empty last part in it.
	room := pushBytesMax - proto.Size(p.node.description) - tableOverheadBytes*(len(tables)+len(p.refused))
	left := room
	for _, table := range changed {
		left -= proto.Size(table.schema)
	}
	slices.SortStableFunc(changed, func(a, b snapshot) int { return len(a.rows) - len(b.rows) })
	var whole []snapshot
	for _, table := range changed {
		if _, rest := table.rows.Cut(partRowsMax, left); len(rest) == 0 {
			left -= len(table.rows)
			last.Tables = append(last.Tables, table.rows.Snapshot(table.schema, table.collectedAt))
			whole = append(whole, table)
			continue
		}
		lastPart, err := p.sendAhead(ctx, table, room-proto.Size(table.schema))
		if err != nil {
			return 0, err
		}
		if lastPart != nil {
			last.Tables = append(last.Tables, lastPart)
		}
	}

	revision, err := p.sendMessage(ctx, last)
	if err != nil {
		return 0, err
	}

	// Rows that the cluster has adjusted are sent in full each time, so that its warning repeats.
	if len(p.notes) == 0 {
		for _, table := range whole {
			next[table.schema.Name] = storedTable{table.rows, revision}
		}
		for name := range p.refused {
			delete(next, name)
		}
		p.lease.stored = next
	}
	return revision, nil
}

// sendAhead sends a table's rows in messages of their own, and returns the part that makes them visible, if any.
func (p *push) sendAhead(ctx context.Context, table snapshot, room int) (*wire.TableSnapshot, error) {
	name := table.schema.Name
	part := uint32(1)
	for rest := table.rows; len(rest) > 0; part++ {
		var head rows.Encoded
		head, rest = rest.Cut(partRowsMax, room)
		// SET CONFIG validates against the table config, so that one cannot be split.
		if len(head) == 0 || (name == configTable && len(rest) > 0) {
			p.refused[name] = "the table does not fit in a push; publish fewer or shorter values"
			return nil, nil
		}

		message := head.Snapshot(table.schema, table.collectedAt)
		if name != configTable {
			message.Part, message.More = part, true
		}
		if _, err := p.sendMessage(ctx, &wire.Push{Tables: []*wire.TableSnapshot{message}}); err != nil {
			return nil, err
		}
		if _, isRefused := p.refused[name]; isRefused || name == configTable {
			return nil, nil
		}
	}

	lastPart := rows.Encoded(nil).Snapshot(table.schema, table.collectedAt)
	lastPart.Part = part
	return lastPart, nil
}

// sendMessage retries one message until it has an outcome, and records the tables that the cluster has rejected.
func (p *push) sendMessage(ctx context.Context, message *wire.Push) (revision uint64, err error) {
	p.lease.sequence++
	message.Node = p.node.description
	message.Epoch = p.lease.epoch
	message.Sequence = p.lease.sequence
	message.Urgent = p.isUrgent
	// Each message replaces the node's entries in cluster_agents.
	for _, name := range slices.Sorted(maps.Keys(p.refused)) {
		why := truncate(p.refused[name], reasonBytesMax)
		message.Refused = append(message.Refused, &wire.TableRefused{Table: name, Why: why})
	}

	var reply wire.PushReply
	err = p.node.cursor.Do(ctx, timeoutWithin(ctx), p.backoff, func(attempt *transport.Attempt) error {
		if err := attempt.Call(ctx, wire.MethodPublish, message, &reply); err != nil {
			return err
		}
		p.node.cursor.Link.SetPace(float64(reply.PacePercent) / 100)
		return retryOf(attempt.Conn.Address, reply.GetUnavailable())
	})
	if err != nil {
		return 0, err
	}
	p.lease.featureLevel = reply.FeatureLevel

	switch result := reply.Result.(type) {
	case *wire.PushReply_Accepted:
		for _, refusal := range result.Accepted.Refused {
			if _, isKnown := p.refused[refusal.Table]; !isKnown {
				p.refused[refusal.Table] = refusal.Why
			}
		}
		p.notes = append(p.notes, result.Accepted.Notes...)
		return result.Accepted.Revision, nil
	case *wire.PushReply_Refused:
		if result.Refused.LeaseLost {
			return 0, errorf(CodeLeaseHeld, "the node was removed, or another publisher has taken its lease")
		}
		return 0, errorf(CodeInvalidRequest, "%s", result.Refused.Message)
	case *wire.PushReply_Unavailable:
		return 0, errRowsNeeded
	default:
		return 0, errorf(CodeInternal, "the reply to a push has no result")
	}
}

// retryOf returns an error if the same message must be sent again.
func retryOf(address string, unavailable *wire.PushUnavailable) error {
	if unavailable == nil {
		return nil
	}
	failure := transport.Errorf(transport.Busy, transport.CodeUnavailable, "%s: %s", address, unavailable.Message)
	failure.RetryAfter = time.Duration(unavailable.RetryAfterMs) * time.Millisecond
	switch unavailable.Reason {
	case wire.PushUnavailableReason_PUSH_UNAVAILABLE_REASON_ROWS_NEEDED:
		return nil
	case wire.PushUnavailableReason_PUSH_UNAVAILABLE_REASON_RESOURCE_EXHAUSTED:
		failure.Kind = transport.Overloaded
		failure.Code = transport.CodeOverloaded
	}
	return failure
}
