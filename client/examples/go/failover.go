package main

import (
	"context"
	"fmt"
	"log"
	"math/rand/v2"
	"time"
)

const (
	attemptTimeout = 3 * time.Second
	// Pauses stay short for this long, which outlasts a leader election.
	quickPeriod   = time.Second
	quickPauseMin = 20 * time.Millisecond
	quickPauseMax = 320 * time.Millisecond
	pauseMax      = time.Minute
)

// replicas holds one client for each replica, and stays with one until it fails.
type replicas[T any] struct {
	clients     []T
	current     int
	isRetryable func(error) bool
	pauseLimit  time.Duration
	delay       time.Duration // set by a call whose replica asks for it
}

// try repeats call on one replica after another, until it succeeds, fails permanently or ctx ends.
func (r *replicas[T]) try(ctx context.Context, call func(context.Context, T) error) error {
	started, quickPause := time.Now(), quickPauseMin
	for attempt := 1; ; attempt++ {
		r.delay = 0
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
		pause := jitter(min(r.delay, pauseMax), 1)
		if attempt%len(r.clients) == 0 {
			ceiling := time.Since(started)
			if ceiling < quickPeriod {
				ceiling, quickPause = quickPause, min(2*quickPause, quickPauseMax)
			}
			pause = max(pause, jitter(min(ceiling, r.pauseLimit, pauseMax), 0.5))
		}
		if sleep(ctx, pause) != nil {
			return fmt.Errorf("no replica succeeded: %w", err)
		}
	}
}

// jitter multiplies pause by a random factor from least to least + 0.5.
func jitter(pause time.Duration, least float64) time.Duration {
	return time.Duration(float64(pause) * (least + rand.Float64()/2))
}

func sleep(ctx context.Context, pause time.Duration) error {
	select {
	case <-time.After(pause):
	case <-ctx.Done():
	}
	return ctx.Err()
}
