package transport

import (
	"cmp"
	"context"
	"slices"
	"time"

	"unum.invalid/unum.git/client/go/internal/pacing"
)

const (
	// With several endpoints, an attempt gets at most this part of the time, which leaves time for failover.
	attemptTimeDivisor = 3

	// The least time for one attempt: two intercontinental round trips.
	attemptMin = 400 * time.Millisecond

	// The call in which failures begin makes a round this long before its deadline, even if its pause would last longer.
	lastRoundMargin = time.Second

	// A call has time for about this many pauses after rounds that reach no replica.
	unreachedPausesMin = 10
)

// Do calls try at each replica in turn until it succeeds, fails for good, or the timeout expires. It continues the
// backoff of earlier calls. Its error is an *Error, also if ctx has ended.
func (c *Cursor) Do(ctx context.Context, timeout time.Duration, backoff *pacing.Backoff, try func(*Attempt) error) error {
	started := time.Now()
	call := &call{cursor: c, backoff: backoff, try: try, timeout: timeout, deadline: started.Add(timeout)}
	defer call.releaseKept()

	if retryAt, isFailing := backoff.RetryAt(started); isFailing {
		// Leave time for a round, so that no call fails without trying.
		SleepUntil(ctx, Earlier(retryAt, started.Add(timeout/2)))
	} else {
		call.lastRoundAt = call.deadline.Add(-lastRoundMargin)
	}

	for ctx.Err() == nil {
		if isOver, err := call.runRound(ctx); isOver {
			return err
		}
	}
	return call.giveUp()
}

type call struct {
	cursor   *Cursor
	backoff  *pacing.Backoff
	try      func(*Attempt) error
	timeout  time.Duration
	deadline time.Time
	// Zero if the failures began in an earlier call.
	lastRoundAt time.Time

	// The most informative failure so far.
	failure *Error
	// The connections that failed promptly, as during an election. Later rounds reuse them.
	kept []*Conn
}

// round has the results of one attempt at each replica.
type round struct {
	began        time.Time
	hasReached   bool
	delay        time.Duration
	otherCluster *Error
}

// runRound tries each replica once, and then pauses.
func (c *call) runRound(ctx context.Context) (isOver bool, err error) {
	round := round{began: time.Now()}
	if credentials := c.cursor.pool.credentials(); credentials != nil {
		if err := credentials.CheckValidity(round.began); err != nil {
			return true, Errorf(Final, CodeAuthenticationFailed, "%v", err)
		}
	}

	replicas := len(c.cursor.pool.Addresses())
	_, isFailing := c.backoff.RetryAt(round.began)
	hasTimeForRounds := isFailing && c.backoff.IsBackground() && c.backoff.Limit() < c.timeout
	triesOnlyMajority := hasTimeForRounds && c.cursor.Link.IsUnreachable()
	for number := range replicas {
		if now := time.Now(); !now.Before(c.deadline) {
			// While only a minority has failed, the next call tries another replica without a pause.
			if number > replicas/2 {
				c.backoff.Fail(round.began, now, round.delay)
			}
			return true, c.giveUp()
		}

		failure, endsRound := c.attempt(ctx, replicas)
		if failure == nil {
			c.backoff.Reset()
			return true, nil
		}
		if ctx.Err() != nil {
			c.failure = cmp.Or(c.failure, failure)
			return true, c.giveUp()
		}
		if failure.Kind == Final {
			c.backoff.Reset()
			return true, failure
		}
		c.record(failure, &round)

		// Without a majority, the outage continues.
		lacksMajority := !round.hasReached && round.otherCluster == nil && number >= replicas/2
		if endsRound || (triesOnlyMajority && lacksMajority) {
			break
		}
	}

	// Retrying cannot help when only replicas of another cluster respond.
	if !round.hasReached && round.otherCluster != nil {
		c.backoff.Reset()
		return true, round.otherCluster
	}
	SleepUntil(ctx, c.endRound(&round))
	return false, nil
}

// attempt tries the current replica, and fails over if the failure calls for it.
func (c *call) attempt(ctx context.Context, replicas int) (failure *Error, endsRound bool) {
	conn := c.cursor.Current()
	defer conn.Release()
	sent := time.Now()
	share := c.share(c.deadline.Sub(sent), replicas)
	attempt := c.cursor.Attempt(conn, share)
	attempt.CallDeadline = c.deadline

	err := c.try(attempt)
	took := time.Since(sent)
	if err == nil {
		c.cursor.confirm(conn, attempt.seen, took)
		return nil, false
	}
	failure = AsError(err)
	if failure.Kind == Final || ctx.Err() != nil {
		return failure, false
	}

	leaves := true
	switch {
	case !c.backoff.IsBackground():
	case failure.Kind == Late:
		// A timeout counts against the replica only if the deadline left it enough time.
		reaction := pacing.Stay
		if share >= min(c.patience(replicas), c.timeout)/attemptTimeDivisor {
			reaction = c.cursor.TimedOut(conn, sent)
		}
		endsRound = reaction != pacing.Leave
		leaves = reaction != pacing.Stay
	case failure.Kind == Busy:
		c.cursor.Link.Refused()
	case failure.Kind == Overloaded && (c.lastRoundAt.IsZero() || time.Until(c.lastRoundAt) > failure.RetryAfter):
		// A call that has no time to wait tries the other replicas instead, in case the overload is local.
		c.cursor.Link.Overloaded()
		c.releaseKept()
		endsRound = true
		leaves = c.backoff.LeavesOverloadedReplica()
	}

	if !endsRound && took < attemptMin && conn.isUsable() && !slices.Contains(c.kept, conn) {
		c.cursor.pool.retain(conn)
		c.kept = append(c.kept, conn)
	}
	if leaves {
		c.cursor.Leave(conn)
	}
	return failure, endsRound
}

// share returns the time for one attempt.
func (c *call) share(rest time.Duration, replicas int) time.Duration {
	if c.backoff.IsBackground() {
		return min(rest, max(c.cursor.Link.WaitMax(), c.patience(replicas)))
	}
	if replicas == 1 {
		return rest
	}
	return min(rest, max(rest/attemptTimeDivisor, attemptMin))
}

// patience returns how long background work waits for a replica, so that the call can leave half of them.
func (c *call) patience(replicas int) time.Duration {
	// A single address can lead to several replicas.
	attempts := min(max(replicas/2+1, 2), attemptTimeDivisor)
	return max(c.timeout/time.Duration(attempts), attemptMin)
}

func (c *call) record(failure *Error, round *round) {
	switch failure.Kind {
	case NotReached:
	case OtherCluster:
		round.otherCluster = failure
	default:
		round.hasReached = true
		round.delay = max(round.delay, failure.RetryAfter)
	}

	// A replica's own reason says more than a failed connection, or an attempt that the deadline cut short.
	isCutShort := failure.Kind == Late && !time.Now().Before(c.deadline)
	if c.failure == nil || c.failure.Kind == NotReached || (failure.Kind != NotReached && !isCutShort) {
		c.failure = failure
	}
}

// endRound records a failed round, and returns the end of its pause.
func (c *call) endRound(round *round) time.Time {
	now := time.Now()
	var retryAt time.Time
	if round.hasReached {
		retryAt = c.backoff.Fail(round.began, now, round.delay)
	} else {
		retryAt = c.backoff.FailUnreached(round.began, now, c.timeout/unreachedPausesMin)
	}

	c.cursor.Link.RoundFailed(round.hasReached)
	if !round.hasReached && c.backoff.IsBackground() {
		c.cursor.pool.isPatient.Store(true)
	}

	if c.lastRoundAt.After(now.Add(round.delay)) {
		return Earlier(retryAt, c.lastRoundAt)
	}
	return Earlier(retryAt, c.deadline)
}

func (c *call) giveUp() *Error {
	if c.failure == nil {
		return Errorf(Late, CodeTimeout, "the timeout was too short to send the request")
	}
	failure := *c.failure
	// A stray replica must not make the caller abandon a cluster that has answered too.
	if failure.Kind == OtherCluster {
		failure.Kind = Busy
		failure.Code = CodeUnavailable
	}
	return &failure
}

func (c *call) releaseKept() {
	for _, conn := range c.kept {
		conn.Release()
	}
	c.kept = nil
}

// SleepUntil returns at the given time, or when ctx ends.
func SleepUntil(ctx context.Context, at time.Time) {
	select {
	case <-ctx.Done():
	case <-time.After(time.Until(at)):
	}
}

// Earlier returns the earlier of two times.
func Earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}
