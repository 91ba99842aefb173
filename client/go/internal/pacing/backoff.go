// Package pacing decides when a node pushes, retries and fails over. docs/reference/PROTOCOL.md and docs/design/load.md
// state the rules. It does no I/O, and its callers supply the time.
package pacing

import (
	"math/rand/v2"
	"time"
)

const (
	// How long after the first failure the pauses stay short. It outlasts a leader election.
	quickPeriod   = time.Second
	quickPauseMin = 20 * time.Millisecond
	quickPauseMax = 320 * time.Millisecond

	// PauseMax bounds both a backoff's limit and the delay that a replica can demand.
	PauseMax = time.Minute

	// Background work leaves an overloaded replica once in this many rounds, in case the cause is local.
	roundsPerOverloadedReplica = 3

	// Failures are forgotten if nothing is attempted for this many limits after a pause.
	memoryLimits = 2
)

// Backoff tracks the consecutive failures of one activity, which may span several calls.
type Backoff struct {
	limit         time.Duration
	isInteractive bool

	rounds  int
	since   time.Time
	retryAt time.Time
}

// Interactive returns the backoff for one call that somebody waits for. Its pauses stay short.
func Interactive() *Backoff {
	return &Backoff{limit: quickPauseMax, isInteractive: true}
}

// UpTo returns the backoff for work that every node of a fleet does. Its pauses grow to limit.
func UpTo(limit time.Duration) *Backoff {
	return &Backoff{limit: min(max(limit, quickPauseMin), PauseMax)}
}

// Limit returns the longest pause.
func (b *Backoff) Limit() time.Duration { return b.limit }

// IsBackground reports whether a whole fleet does this work, so that it should stay at a slow replica.
func (b *Backoff) IsBackground() bool { return !b.isInteractive }

// Reset records a success.
func (b *Backoff) Reset() { b.rounds = 0 }

// RetryAt returns the end of the latest pause, unless the failures are over.
func (b *Backoff) RetryAt(now time.Time) (at time.Time, isFailing bool) {
	if b.rounds == 0 || now.After(b.retryAt.Add(memoryLimits*b.limit)) {
		return time.Time{}, false
	}
	return b.retryAt, true
}

// PacedRetryAt is like RetryAt for periodic work, whose pauses can grow to the limit times the pace.
// It returns the zero time if the failures are over.
func (b *Backoff) PacedRetryAt(now time.Time, pace float64) time.Time {
	at, isFailing := b.RetryAt(now)
	if !isFailing {
		return at
	}
	return at.Add(min(Scale(b.limit, pace-1), at.Sub(b.since)))
}

// LeavesOverloadedReplica reports whether the next round should avoid an overloaded replica.
func (b *Backoff) LeavesOverloadedReplica() bool {
	return (b.rounds+1)%roundsPerOverloadedReplica == 0
}

// Fail records a round from began until now, and returns the start of the next, which is at least delay away.
func (b *Backoff) Fail(began, now time.Time, delay time.Duration) time.Time {
	if _, isFailing := b.RetryAt(began); !isFailing {
		b.rounds = 0
		b.since = began
	}

	pause := now.Sub(b.since)
	if pause < quickPeriod {
		pause = quickPauseMin
		for round := 0; round < b.rounds && pause < quickPauseMax; round++ {
			pause *= 2
		}
	}

	// Clients that failed together must not return together.
	pause = Scale(min(pause, b.limit), Between(0.5, 1))
	delay = Scale(min(delay, PauseMax), Between(1, 1.5))
	b.rounds++
	b.retryAt = now.Add(max(pause, delay))
	return b.retryAt
}

// FailUnreached is like Fail for a round that reached no replica. Short pauses serve an election, not a restart.
func (b *Backoff) FailUnreached(began, now time.Time, delay time.Duration) time.Time {
	if b.isInteractive {
		delay = 0
	}
	return b.Fail(began, now, min(delay, quickPeriod, b.limit))
}

// Scale multiplies a duration.
func Scale(d time.Duration, factor float64) time.Duration {
	return time.Duration(float64(d) * factor)
}

// Between draws a random number.
func Between(low, high float64) float64 {
	return low + (high-low)*rand.Float64()
}
