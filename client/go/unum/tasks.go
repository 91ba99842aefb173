package unum

import (
	"context"
	"sync"
)

// tasks is a set of goroutines. Unlike with a sync.WaitGroup, a wait can end early and leaves no goroutine behind.
type tasks struct {
	mu      sync.Mutex
	running int
	// Closed when running returns to zero.
	idle chan struct{}
}

func (t *tasks) start(run func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.running == 0 {
		t.idle = make(chan struct{})
	}
	t.running++

	go func() {
		defer t.finish()
		run()
	}()
}

func (t *tasks) finish() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.running--
	if t.running == 0 {
		close(t.idle)
	}
}

// wait reports whether all goroutines have ended before ctx.
func (t *tasks) wait(ctx context.Context) bool {
	t.mu.Lock()
	running, idle := t.running, t.idle
	t.mu.Unlock()
	if running == 0 {
		return true
	}

	select {
	case <-idle:
		return true
	case <-ctx.Done():
		return false
	}
}

// startStoppable returns a function that cancels the goroutine and waits for it.
func startStoppable(ctx context.Context, run func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { run(ctx) })
	return func() {
		cancel()
		running.Wait()
	}
}

// signal wakes one goroutine. Several notifications before it wakes count as one.
type signal chan struct{}

func newSignal() signal { return make(signal, 1) }

func (s signal) notify() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// take clears the notification, and reports whether there was one.
func (s signal) take() bool {
	select {
	case <-s:
		return true
	default:
		return false
	}
}
