package unum

import (
	"context"
	"slices"
	"time"

	"unum.invalid/unum.git/client/go/internal/pacing"
	"unum.invalid/unum.git/client/go/internal/transport"
)

const (
	// How long a closing node waits for a cluster that has not been answering.
	lastAttemptTimeout = 250 * time.Millisecond
	// The share of the close timeout in which the lease must be released, and the last push's share of that.
	releaseShare  = 0.9
	lastPushShare = 0.7

	// The time between the last push's attempts to get a lease that is held.
	lastRetryPause = 50 * time.Millisecond
)

// depart pushes the final counters, and releases the lease.
func (r *runner) depart() (err error) {
	limit := pacing.Scale(r.config.CloseTimeout, releaseShare)
	if isOutage(r.status.get().Err) {
		limit = min(limit, lastAttemptTimeout)
	}
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	// The pause of an earlier failure must not use up the time.
	r.backoff = pacing.Interactive()

	if slices.ContainsFunc(r.tables, (*tableSource).hasCounters) {
		if cause := r.pushLast(ctx, pacing.Scale(limit, lastPushShare)); cause != nil {
			const effect = "the last push failed, so the counts since the previous one are lost"
			r.config.Logger.Warn(effect, "error", cause)
			err = errorf(asError(cause).Code, "%s: %v", effect, cause)
		}
	}

	if r.mayHoldLease {
		// The same instance gets the lease again at once, and so learns the epoch to release.
		brief, cancel := context.WithTimeout(ctx, lastAttemptTimeout)
		defer cancel()
		if cause := r.register(brief); cause != nil {
			r.config.Logger.Debug("closing without a lease", "error", cause)
		}
	}
	if r.lease == nil {
		return err
	}
	if cause := r.release(ctx, r.lease); cause != nil {
		const effect = "stopping without releasing the lease; it ends after the node's TTL"
		r.config.Logger.Warn(effect, "error", cause)
		if err == nil {
			err = errorf(asError(cause).Code, "%s: %v", effect, cause)
		}
	}
	return err
}

// pushLast regains the lease if necessary, and waits for one that a crashed predecessor still holds.
func (r *runner) pushLast(ctx context.Context, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for {
		hadLease := r.lease != nil
		err := r.tryLastPush(ctx)
		switch {
		case hasCode(err, CodeOtherCluster):
			r.forgetCluster()
		case !hasCode(err, CodeLeaseHeld):
			return err
		case !hadLease:
			transport.SleepUntil(ctx, time.Now().Add(lastRetryPause))
		}
		if timeoutWithin(ctx) < lastRetryPause {
			return err
		}
	}
}

// tryLastPush gives the providers half of the remaining time.
func (r *runner) tryLastPush(ctx context.Context) error {
	if r.lease == nil {
		if err := r.register(ctx); err != nil {
			return err
		}
	}

	timeout := min(providerTimeout(r.config.Interval), timeoutWithin(ctx)/2)
	earlierCalls, cancel := context.WithTimeout(ctx, timeout/2)
	defer cancel()
	r.awaitProviders(earlierCalls)
	if _, err := r.pushTables(ctx, timeout, true, true); err != nil {
		return err
	}

	failures := r.status.get().TableErrors
	for _, table := range r.tables {
		if err := failures[table.schema.Name]; err != nil && table.hasCounters() {
			return errorf(CodeInvalidRequest, "table %s: %v", table.schema.Name, err)
		}
	}
	return nil
}
