package main

import (
	"context"
	"fmt"
	"log"
	"time"
)

const (
	attemptTimeout = 3 * time.Second
	retryPause     = 500 * time.Millisecond
)

// replicas holds one client for each replica, and stays with one until it fails.
type replicas[T any] struct {
	clients     []T
	current     int
	isRetryable func(error) bool
}

// try repeats call on one replica after another, until it succeeds, fails permanently or ctx ends.
func (r *replicas[T]) try(ctx context.Context, call func(context.Context, T) error) error {
	for attempt := 1; ; attempt++ {
		attemptCtx, cancel := context.WithTimeout(ctx, attemptTimeout)
		err := call(attemptCtx, r.clients[r.current])
		cancel()
		if err == nil || !r.isRetryable(err) || ctx.Err() != nil {
			return err
		}
		if attempt == 1 {
			log.Printf("failing over: %v", err)
		}
		r.current = (r.current + 1) % len(r.clients)
		if attempt%len(r.clients) == 0 && sleep(ctx, retryPause) != nil {
			return fmt.Errorf("no replica succeeded: %w", err)
		}
	}
}

func sleep(ctx context.Context, pause time.Duration) error {
	select {
	case <-time.After(pause):
	case <-ctx.Done():
	}
	return ctx.Err()
}
