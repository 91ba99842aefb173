package unum

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"time"

	"unum.invalid/unum.git/client/go/internal/pacing"
	"unum.invalid/unum.git/client/go/internal/wire"
)

const (
	// The time between attempts after a failure. The backoff can extend it.
	retryPause = time.Second
	// The same in the first second of a held lease, in which the cluster notices a predecessor's crash.
	firstRetryPause = 200 * time.Millisecond
	// The time between attempts that the cluster rejects.
	rejectionPause = 5 * time.Second

	// How long a starting node waits for the cluster before it uses its settings file.
	fileDelay = time.Second
)

// runner holds the lease, pushes on schedule, and releases the lease when the node closes. It runs none of the
// program's providers and callbacks itself, so it can always stop.
type runner struct {
	*Node
	instance *wire.Instance
	backoff  *pacing.Backoff
	notes    []string

	// Nil without the lease. So are the streams that belong to it.
	lease          *lease
	presence       *presence
	stopSubscriber func()
	// Whether a registration was interrupted, and may have been committed.
	mayHoldLease bool
}

func newRunner(node *Node) *runner {
	instance := newInstance(rand.Text(), node.description.Ip)
	return &runner{Node: node, instance: instance, backoff: pacing.UpTo(node.config.Interval)}
}

func (r *runner) run() {
	if r.settings.file != nil {
		r.startWithFile()
	}
	r.pushUntilClosed()
	r.unsubscribe()
	err := r.depart()
	r.dropLease()
	r.departure <- err
}

// startWithFile asks the cluster first. The file may have a value that crashes the program, and was rolled back since.
func (r *runner) startWithFile() {
	ctx, cancel := context.WithTimeout(r.ctx, fileDelay)
	defer cancel()
	err := r.join(ctx)
	if !r.settings.areFromCluster() {
		r.config.Logger.Debug("reading the settings file", "error", err)
		r.settings.loadFile(r.ctx)
	}
}

func (r *runner) pushUntilClosed() {
	schedule := pacing.NewSchedule(r.config.Interval, pacing.Between(0, 1), time.Now())
	var heldSince time.Time
	for r.ctx.Err() == nil {
		started := time.Now()
		schedule.Advance(started)
		request := r.requests.take()
		revision, err := r.pushRound(request.isUrgent)
		if err != nil && r.ctx.Err() != nil {
			request.finish(0, closedError())
			return
		}
		if err != nil {
			err = asError(err)
			r.status.update(func(status *Status) { status.Err = err })
		}
		request.finish(revision, err)

		pace := 1.0
		if !r.config.IgnorePace {
			pace = r.cursor.Link.GapFactor(time.Now(), pacing.Between(0, 1))
		}
		schedule.SetPace(pace)
		if !hasCode(err, CodeLeaseHeld) {
			heldSince = time.Time{}
		} else if heldSince.IsZero() {
			heldSince = started
		}

		next := schedule.Due()
		if err != nil {
			next = r.retryAt(err, started, heldSince, pace)
		}
		select {
		case <-time.After(time.Until(next)):
		case <-r.requests.wake:
		case <-r.ctx.Done():
		}
	}
}

func (r *runner) retryAt(err error, started, heldSince time.Time, pace float64) time.Time {
	pause := rejectionPause
	switch {
	case !heldSince.IsZero() && started.Sub(heldSince) < retryPause:
		pause = firstRetryPause
	case isOutage(err) || hasCode(err, CodeLeaseHeld) || hasCode(err, CodeOtherCluster):
		pause = retryPause
	}

	at := started.Add(min(pause, r.config.Interval))
	if paced := r.backoff.PacedRetryAt(time.Now(), pace); paced.After(at) {
		return paced
	}
	return at
}

// pushRound never resends a failed push, because the next one has newer rows.
func (r *runner) pushRound(isUrgent bool) (revision uint64, err error) {
	if r.lease == nil {
		err = r.join(r.ctx)
	}
	if err == nil {
		revision, err = r.pushTables(r.ctx, providerTimeout(r.config.Interval), isUrgent, false)
	}

	if hasCode(err, CodeOtherCluster) {
		r.forgetCluster()
	}
	if err != nil {
		return 0, err
	}

	if r.settings.exist() {
		r.subscribe(revision)
	}
	return revision, nil
}

// join registers and, before the first push, loads the settings. In this order, a rollout's guard learns of the
// process even if a value crashes it at once.
func (r *runner) join(ctx context.Context) error {
	err := r.register(ctx)
	isDue := r.settings.exist() && r.status.get().Revision == 0
	if isDue && (err == nil || hasCode(err, CodeLeaseHeld)) {
		r.settings.load(ctx)
	}
	return err
}

func (r *runner) register(ctx context.Context) (err error) {
	r.lease, err = r.acquire(ctx, r.instance, r.backoff)
	r.mayHoldLease = err != nil && ctx.Err() != nil
	if err != nil {
		return err
	}
	r.presence = startPresence(r.Node, r.lease.epoch)
	r.notifyPresence()
	return nil
}

func (r *runner) notifyPresence() {
	if r.lease.featureLevel >= featureLevelPresence {
		r.presence.contact.notify()
	}
}

func (r *runner) subscribe(revision uint64) {
	// Only a read tells which secrets are missing.
	if r.stopSubscriber == nil && !r.settings.isLoaded() {
		r.settings.load(r.ctx)
	}
	// A new stream delivers the failed values again.
	if r.settings.lateOutcome.take() {
		r.unsubscribe()
	}
	if r.stopSubscriber == nil {
		r.stopSubscriber = startStoppable(r.ctx, newSubscriber(r.Node, r.lease.epoch, revision).run)
	}
}

func (r *runner) unsubscribe() {
	if r.stopSubscriber != nil {
		r.stopSubscriber()
		r.stopSubscriber = nil
	}
}

// dropLease ends the streams, because only the holder of the lease may apply settings and report on them.
func (r *runner) dropLease() {
	r.unsubscribe()
	if r.presence != nil {
		r.presence.stop()
	}
	r.lease, r.presence = nil, nil
	r.settings.forgetLoad()
}

// forgetCluster follows a restore. Epochs, revisions and change IDs start again, and the members may be others.
func (r *runner) forgetCluster() {
	r.dropLease()
	r.cursor.Unpin()
	r.pool.ForgetDiscovered()
}

// pushTables collects and pushes all tables, and records a success in the status.
func (r *runner) pushTables(ctx context.Context, providerTimeout time.Duration, isUrgent, isLast bool) (uint64, error) {
	tables, failures := r.collect(ctx, providerTimeout)
	declared, declarationErr := declarations(r.tables, r.instance.Id, isLast)
	config, version, configErr := r.settings.table()
	if err := errors.Join(declarationErr, configErr); err != nil {
		return 0, err
	}

	sending := push{node: r.Node, lease: r.lease, backoff: r.backoff, isUrgent: isUrgent, refused: map[string]string{}}
	for name, err := range failures {
		sending.refused[name] = stalePrefix + err.Error()
	}
	revision, err := sending.send(ctx, slices.Concat(tables, declared, config))
	if hasCode(err, CodeLeaseHeld) {
		r.dropLease()
	}
	if err != nil {
		return 0, err
	}

	for name, why := range sending.refused {
		if failures[name] == nil {
			failures[name] = errorf(CodeInvalidRequest, "%s", why)
		}
	}
	for _, table := range r.tables {
		table.isAcknowledged = table.isAcknowledged || failures[table.schema.Name] == nil
	}
	r.settings.pushedVersion.Store(version)
	r.notifyPresence()

	r.status.update(func(status *Status) {
		status.Revision, status.Err, status.TableErrors = revision, nil, failures
	})
	if !slices.Equal(sending.notes, r.notes) {
		r.notes = sending.notes
		for _, note := range r.notes {
			r.config.Logger.Warn("the cluster has adjusted a push", "note", note)
		}
	}
	return revision, nil
}
