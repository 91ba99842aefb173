package unum

import (
	"context"
	"time"

	"unum.invalid/unum.git/client/go/internal/pacing"
	"unum.invalid/unum.git/client/go/internal/transport"
	"unum.invalid/unum.git/client/go/internal/wire"
)

const (
	// The bounds of a follower's pauses. A replica that fails ends all its streams at once.
	followPauseMin = 250 * time.Millisecond
	followPauseMax = 5 * time.Second

	// How long a new follower waits for a current result before it asks for a stale one. It outlasts an election.
	staleAfter = 3 * time.Second
)

// followTask is the background half of a follower. It reads batches, fails over, and retries without end.
type followTask[R any] struct {
	node     *Node
	follower *Follower[R]
	request  *wire.QueryRequest

	// The last decoded rows, or why the copy's rows do not fit R.
	rows      []R
	decodeErr error
	version   uint64
}

func (t *followTask[R]) run(ctx context.Context) {
	defer startStoppable(ctx, t.startStale)()
	live := newLiveQuery(t.node, t.request)
	defer live.close()

	outage, failures := pacing.UpTo(followPauseMax), pacing.UpTo(followPauseMax)
	for {
		batch, err := t.next(ctx, live, outage)
		if ctx.Err() != nil {
			return
		}
		if err == nil {
			failures.Reset()
			t.publish(live, batch)
			continue
		}

		live.disconnect()
		t.fail(asError(err))
		now := time.Now()
		transport.SleepUntil(ctx, failures.Fail(now, now, followPauseMin))
		if hasCode(err, CodeOtherCluster) {
			// The new cluster's revisions are unrelated.
			live.cursor.Unpin()
			live.copy = resultCopy{}
		}
	}
}

// next applies one more batch.
func (t *followTask[R]) next(ctx context.Context, live *liveQuery, outage *pacing.Backoff) (*wire.FollowReply, error) {
	stream := live.stream
	if stream == nil {
		t.follower.confirmation.take()
		return live.connect(ctx, requestTimeout, outage, false)
	}

	var batch *wire.FollowReply
	received := make(chan error, 1)
	silenceMax := live.silenceMax
	go func() {
		var err error
		batch, err = receiveBatch(stream, silenceMax)
		received <- err
	}()

	select {
	case <-t.follower.confirmation:
		// The copy has not taken whatever the old stream delivers from here on.
		confirmed, err := live.connect(ctx, requestTimeout, outage, false)
		stream.Close()
		<-received
		return confirmed, err
	case err := <-received:
		if err == nil {
			return batch, live.apply(batch)
		}
		if transport.AsError(err).Kind != transport.Final {
			live.cursor.Leave(stream.Conn)
		}
		return nil, err
	}
}

func (t *followTask[R]) publish(live *liveQuery, batch *wire.FollowReply) {
	result := describeBatch[R](live, batch)
	if changesRows(batch) {
		var decoded *Result[R]
		if decoded, t.decodeErr = resultOf[R](live, batch); t.decodeErr == nil {
			t.rows = decoded.Rows
			t.version++
		}
	}
	if t.decodeErr != nil {
		t.fail(t.decodeErr)
		return
	}

	result.Rows, result.version = t.rows, t.version
	var wasFailing bool
	t.follower.update(func() {
		wasFailing = t.follower.err != nil
		t.follower.result, t.follower.err = result, nil
	})
	if wasFailing {
		t.node.config.Logger.Warn("a live query has resumed")
	}
}

func (t *followTask[R]) fail(err error) {
	var wasFailing bool
	t.follower.update(func() {
		wasFailing = t.follower.err != nil
		t.follower.err = err
	})
	if !wasFailing {
		t.node.config.Logger.Warn("a live query is not being updated; retrying", "error", err)
	}
}

// startStale gives a follower that has no result one that is not current, while the cluster has no quorum.
func (t *followTask[R]) startStale(ctx context.Context) {
	for {
		transport.SleepUntil(ctx, time.Now().Add(staleAfter))
		if ctx.Err() != nil || t.follower.Get() != nil {
			return
		}

		result, err := t.readStale(ctx)
		if err != nil {
			t.node.config.Logger.Debug("cannot read a stale result", "error", err)
			continue
		}
		t.follower.update(func() {
			if t.follower.result == nil {
				t.follower.result = result
				t.follower.err = errorf(CodeUnavailable, "the cluster has no quorum, so these rows may be of any age")
			}
		})
	}
}

func (t *followTask[R]) readStale(ctx context.Context) (*Result[R], error) {
	live := newLiveQuery(t.node, t.request)
	defer live.close()
	batch, err := live.connect(ctx, staleAfter, pacing.Interactive(), true)
	if err != nil {
		return nil, err
	}
	return resultOf[R](live, batch)
}
