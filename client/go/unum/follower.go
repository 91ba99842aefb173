package unum

import (
	"context"
	"sync"
	"time"
)

// The pauses between a waiting caller's requests for a newer revision.
const (
	confirmationPauseMin = 20 * time.Millisecond
	confirmationPauseMax = 2 * time.Second
)

// Follower holds the current result of a query. It is safe for concurrent use.
//
// It never gives up: during an outage, or while the query fails, it keeps its last rows and reports the cause.
type Follower[R any] struct {
	node *Node
	// Asks for a new stream, which starts with a read barrier.
	confirmation signal

	mu sync.Mutex
	// Nil before the first result.
	result   *Result[R]
	err      error
	hasEnded bool
	// Closed and replaced with each update.
	updated chan struct{}
}

// Follow keeps the result of a SELECT current, until ctx ends or the node is closed. It returns at once.
// The arguments and R are as for Query. With authentication, the node needs a user who may read the tables.
func Follow[R any](ctx context.Context, node *Node, sql string, args ...any) *Follower[R] {
	follower := &Follower[R]{node: node, confirmation: newSignal(), updated: make(chan struct{})}
	request, err := newQueryRequest(sql, args, requestTimeout)
	if err == nil && node.ctx.Err() != nil {
		err = closedError()
	}
	if err != nil {
		follower.end(err)
		return follower
	}

	node.tasks.start(func() {
		defer follower.end(errorf(CodeClosed, "the follower has ended, with its context or its node"))
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(node.ctx, cancel)()
		(&followTask[R]{node: node, follower: follower, request: request}).run(ctx)
	})
	return follower
}

// Get returns the latest result without blocking, or nil before the first. It may be outdated; see Result.IsCurrent.
func (f *Follower[R]) Get() *Result[R] {
	return f.state().result
}

// Err returns why the result is not being updated, or why there is none yet.
func (f *Follower[R]) Err() error {
	return f.state().err
}

// WaitForResult waits until there is a result. After 3 seconds without a quorum, that is one which is not current.
func (f *Follower[R]) WaitForResult(ctx context.Context) (*Result[R], error) {
	return f.waitUntil(ctx, 0, func(*Result[R]) bool { return true })
}

// WaitForChange waits until the rows have changed since previous, which this follower returned. For nil, it waits for
// the first result.
func (f *Follower[R]) WaitForChange(ctx context.Context, previous *Result[R]) (*Result[R], error) {
	return f.waitUntil(ctx, 0, func(result *Result[R]) bool {
		return previous == nil || result.version != previous.version
	})
}

// WaitForRevision waits for a result that includes the write with this revision, even if that did not change the rows.
func (f *Follower[R]) WaitForRevision(ctx context.Context, revision uint64) (*Result[R], error) {
	return f.waitUntil(ctx, revision, func(*Result[R]) bool { return true })
}

// WaitUntilEmpty waits for a current result without rows that includes the write with this revision. A stopping process
// can thus wait until no client lists it. After a timeout, Get has the rows that remain.
func (f *Follower[R]) WaitUntilEmpty(ctx context.Context, revision uint64) (*Result[R], error) {
	return f.waitUntil(ctx, revision, func(result *Result[R]) bool {
		return len(result.Rows) == 0 && result.IsCurrent()
	})
}

func (f *Follower[R]) waitUntil(ctx context.Context, revision uint64, isAwaited func(*Result[R]) bool) (*Result[R], error) {
	pause := confirmationPauseMin
	timer := time.NewTimer(pause)
	defer timer.Stop()
	for {
		state := f.state()
		isBehind := state.result != nil && !f.includes(state.result, revision)
		if state.result != nil && !isBehind && isAwaited(state.result) {
			return state.result, nil
		}
		if state.hasEnded {
			return nil, state.err
		}

		// A write that does not change the rows causes no batch, so the caller must ask for one.
		var confirmationDue <-chan time.Time
		if isBehind {
			confirmationDue = timer.C
		}
		select {
		case <-state.updated:
		case <-confirmationDue:
			f.confirmation.notify()
			pause = min(2*pause, confirmationPauseMax)
			timer.Reset(pause)
		case <-ctx.Done():
			// This serves a program that polls with a short timeout.
			if isBehind {
				f.confirmation.notify()
			}
			return nil, interrupted(ctx, state.err)
		}
	}
}

// includes reports whether a result has a write of the node's cluster. After a restore, it may still be the old one's.
func (f *Follower[R]) includes(result *Result[R], revision uint64) bool {
	cluster := f.node.cursor.Cluster()
	return revision == 0 || (result.Revision >= revision && (cluster == "" || cluster == result.cluster))
}

type followerState[R any] struct {
	// The caller's own copy, with the current error.
	result   *Result[R]
	err      error
	hasEnded bool
	updated  <-chan struct{}
}

func (f *Follower[R]) state() followerState[R] {
	f.mu.Lock()
	defer f.mu.Unlock()
	state := followerState[R]{err: f.err, hasEnded: f.hasEnded, updated: f.updated}
	if f.result != nil {
		state.result = new(*f.result)
		state.result.Err = f.err
	}
	return state
}

func (f *Follower[R]) update(change func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change()
	close(f.updated)
	f.updated = make(chan struct{})
}

func (f *Follower[R]) end(err error) {
	f.update(func() { f.err, f.hasEnded = err, true })
}
