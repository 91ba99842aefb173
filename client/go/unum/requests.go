package unum

import (
	"context"
	"sync"
)

// pushRequests asks for a push ahead of the schedule. All requests share the next push, so they take no more memory
// during an outage.
type pushRequests struct {
	wake signal

	mu       sync.Mutex
	next     *pushRequest
	isClosed bool
}

type pushRequest struct {
	// Whether the program waits, so that the replica must not hold the push to fill a batch.
	isUrgent bool

	done     chan struct{}
	revision uint64
	err      error
}

func (r *pushRequests) add(isUrgent bool) *pushRequest {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.isClosed {
		refused := &pushRequest{done: make(chan struct{})}
		refused.finish(0, closedError())
		return refused
	}

	if r.next == nil {
		r.next = &pushRequest{done: make(chan struct{})}
	}
	r.next.isUrgent = r.next.isUrgent || isUrgent
	r.wake.notify()
	return r.next
}

// take returns the request that the next push serves. Nobody may be waiting for it.
func (r *pushRequests) take() *pushRequest {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.wake.take()
	request := r.next
	r.next = nil
	if request == nil {
		request = &pushRequest{done: make(chan struct{})}
	}
	return request
}

func (r *pushRequests) close() {
	r.mu.Lock()
	r.isClosed = true
	r.mu.Unlock()
	r.take().finish(0, closedError())
}

func (r *pushRequest) finish(revision uint64, err error) {
	r.revision, r.err = revision, err
	close(r.done)
}

func (r *pushRequest) wait(ctx context.Context) (revision uint64, err error) {
	select {
	case <-r.done:
		return r.revision, r.err
	case <-ctx.Done():
		return 0, interrupted(ctx, nil)
	}
}
