package unum

import (
	"context"
	"errors"
	"time"

	"google.golang.org/protobuf/proto"

	"unum.invalid/unum.git/client/go/internal/pacing"
	"unum.invalid/unum.git/client/go/internal/transport"
	"unum.invalid/unum.git/client/go/internal/wire"
)

// liveQuery keeps a copy of a query's result from one replica's stream. It shares the node's connection, but fails
// over alone, because a replica that refuses it may still accept pushes.
type liveQuery struct {
	request *wire.QueryRequest
	cursor  *transport.Cursor
	copy    resultCopy

	// Nil until connect has succeeded.
	stream *transport.Stream
	// How long the replica may be silent before the next batch.
	silenceMax time.Duration
}

func newLiveQuery(node *Node, request *wire.QueryRequest) *liveQuery {
	return &liveQuery{request: request, cursor: node.cursor.Fork()}
}

func (q *liveQuery) close() {
	q.disconnect()
	q.cursor.Close()
}

func (q *liveQuery) disconnect() {
	if q.stream != nil {
		q.stream.Close()
		q.stream = nil
	}
}

// connect opens a stream that lasts until ctx ends, and applies its first batch. An earlier stream stays open until
// then, which keeps the replica's shared result alive.
func (q *liveQuery) connect(
	ctx context.Context, timeout time.Duration, backoff *pacing.Backoff, onlyStale bool,
) (*wire.FollowReply, error) {
	request := &wire.FollowRequest{Query: q.request, ResumeToken: q.copy.resumeToken, OnlyStale: onlyStale}
	var batch *wire.FollowReply
	err := q.cursor.Do(ctx, timeout, backoff, func(attempt *transport.Attempt) error {
		stream, err := attempt.Open(ctx, wire.MethodFollow, request)
		if err != nil {
			return err
		}
		if batch, err = receiveBatch(stream, time.Until(attempt.CallDeadline)); err != nil {
			stream.Close()
			return err
		}
		q.disconnect()
		q.stream = stream
		return nil
	})
	if err != nil {
		return nil, err
	}
	return batch, q.apply(batch)
}

func (q *liveQuery) apply(batch *wire.FollowReply) error {
	q.silenceMax = time.Duration(batch.Batch.NextWithinMs) * time.Millisecond
	if err := q.copy.apply(batch); err != nil {
		q.copy = resultCopy{revision: q.copy.revision}
		return errorf(CodeInternal, "a batch of a live query %v", err)
	}
	return nil
}

// receiveBatch merges the replies of one batch.
func receiveBatch(stream *transport.Stream, silenceMax time.Duration) (*wire.FollowReply, error) {
	merged, bytes := &wire.FollowReply{}, 0
	for merged.Batch == nil {
		var reply wire.FollowReply
		if err := stream.Receive(&reply, time.Now().Add(silenceMax)); err != nil {
			return nil, err
		}
		if bytes += proto.Size(&reply); bytes > transport.ReplyBytesMax {
			const format = "a batch exceeds %d bytes"
			return nil, transport.Errorf(transport.Final, transport.CodeInternal, format, transport.ReplyBytesMax)
		}

		merged.Columns = append(merged.Columns, reply.Columns...)
		merged.Removed = append(merged.Removed, reply.Removed...)
		merged.Added = append(merged.Added, reply.Added...)
		merged.Diagnostics = append(merged.Diagnostics, reply.Diagnostics...)
		merged.Batch = reply.Batch
	}
	return merged, nil
}

func changesRows(batch *wire.FollowReply) bool {
	return len(batch.Columns) > 0 || len(batch.Removed) > 0 || len(batch.Added) > 0
}

// resultCopy applies a replica's batches, and verifies its guarantees.
type resultCopy struct {
	columns     []*wire.ResultColumn
	rows        [][]*wire.Value
	revision    uint64
	resumeToken string
}

// apply leaves the copy unusable after an error.
func (c *resultCopy) apply(reply *wire.FollowReply) error {
	header := reply.Batch.Header
	if header == nil {
		return errors.New("has no header")
	}
	if header.Revision < c.revision {
		return errors.New("has an earlier revision than the previous one")
	}
	if len(reply.Columns) > 0 {
		c.columns, c.rows = reply.Columns, nil
	}
	if len(c.columns) == 0 {
		return errors.New("precedes the first snapshot")
	}

	if changesRows(reply) {
		if err := errors.Join(c.remove(reply.Removed), c.insert(reply.Added)); err != nil {
			return err
		}
	}
	if len(c.rows) != int(reply.Batch.RowCount) {
		return errors.New("has a wrong number of rows")
	}
	c.revision, c.resumeToken = header.Revision, reply.Batch.ResumeToken
	return nil
}

func (c *resultCopy) remove(positions []uint32) error {
	kept := c.rows[:0]
	for at, row := range c.rows {
		if len(positions) > 0 && int(positions[0]) == at {
			positions = positions[1:]
		} else {
			kept = append(kept, row)
		}
	}
	c.rows = kept

	if len(positions) > 0 {
		return errors.New("removes a row that the result does not have")
	}
	return nil
}

func (c *resultCopy) insert(added []*wire.AddedRow) error {
	kept := c.rows
	merged := make([][]*wire.Value, 0, len(kept)+len(added))
	for _, row := range added {
		gap := int(row.Index) - len(merged)
		if gap < 0 || gap > len(kept) || len(row.Values) != len(c.columns) {
			return errors.New("adds a row that does not fit the result")
		}
		merged = append(append(merged, kept[:gap]...), row.Values)
		kept = kept[gap:]
	}
	c.rows = append(merged, kept...)
	return nil
}
