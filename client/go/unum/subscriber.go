package unum

import (
	"context"
	"maps"
	"slices"
	"time"

	"unum.invalid/unum.git/client/go/internal/pacing"
	"unum.invalid/unum.git/client/go/internal/transport"
	"unum.invalid/unum.git/client/go/internal/wire"
)

const (
	reportsPerRequestMax = 256

	// The shortest pause before a stream is reopened, because a replica that fails ends all its streams at once.
	streamPauseMin = 200 * time.Millisecond
	// The same after a second failure in a row, which suggests an outage instead of a failover.
	repeatedStreamPauseMin = time.Second
	// While the pushes fail too, the pauses grow to this many intervals.
	streamPauseIntervalsMax = 4
	// A stream that stayed open for this long counts as a success.
	streamStableAfter = time.Second
)

// subscriber receives the changes of one lease's settings, applies them and reports the outcomes. A replica delivers a
// pending value until its outcome is recorded, so the subscriber remembers its reports.
type subscriber struct {
	node     *Node
	settings *settings
	epoch    uint64
	// The highest revision seen. A replica with a lower one is behind.
	revision  uint64
	backoff   *pacing.Backoff
	hasWarned bool

	// By key: the last report, and the reports that have not been acknowledged.
	reports, unsent map[string]*wire.ConfigReport
	// The keys that may have another value than their default.
	changed map[string]bool
}

func newSubscriber(node *Node, epoch, revision uint64) *subscriber {
	s := &subscriber{
		node:     node,
		settings: node.settings,
		epoch:    epoch,
		revision: revision,
		backoff:  pacing.UpTo(streamPauseIntervalsMax * node.config.Interval),
		reports:  map[string]*wire.ConfigReport{},
		unsent:   map[string]*wire.ConfigReport{},
		changed:  map[string]bool{},
	}
	for _, slot := range s.settings.slots {
		if slot.mayBeChanged() {
			s.changed[slot.key] = true
		}
	}
	return s
}

func (s *subscriber) run(ctx context.Context) {
	for {
		conn := s.node.cursor.Current()
		began := time.Now()
		failure, wasOpen := s.watch(ctx, conn)
		if ctx.Err() != nil {
			conn.Release()
			return
		}

		if failure.Kind == transport.Final && !s.hasWarned {
			s.hasWarned = true
			s.node.config.Logger.Warn("cannot receive settings; retrying in the background", "error", failure)
		} else {
			s.node.config.Logger.Debug("the stream of settings has ended", "error", failure)
		}
		if wasOpen && time.Since(began) >= streamStableAfter {
			s.backoff.Reset()
		}
		if s.shouldLeave(conn, failure, began) {
			s.node.cursor.Leave(conn)
		}
		conn.Release()
		s.pause(ctx, failure.RetryAfter)
	}
}

func (s *subscriber) shouldLeave(conn *transport.Conn, failure *transport.Error, began time.Time) bool {
	switch failure.Kind {
	case transport.Overloaded:
		return s.backoff.LeavesOverloadedReplica()
	case transport.Final:
		// The other replicas would reject it too, and the pushes would reconnect each time.
		confirmed, _ := s.node.cursor.Confirmed()
		return confirmed != conn
	case transport.Late:
		return s.node.cursor.TimedOut(conn, began) != pacing.Stay
	default:
		return true
	}
}

// pause waits for at least delay, and then until the backoff ends or the pushes succeed again.
func (s *subscriber) pause(ctx context.Context, delay time.Duration) {
	now := time.Now()
	delay = min(max(delay, streamPauseMin), pacing.PauseMax)
	backoffMin := delay
	if _, isRepeated := s.backoff.RetryAt(now); isRepeated {
		backoffMin = max(delay, repeatedStreamPauseMin)
	}
	retryAt := s.backoff.Fail(now, now, backoffMin)
	confirmed, recovered := s.node.cursor.Confirmed()
	if confirmed != nil {
		retryAt = transport.Earlier(retryAt, now.Add(max(delay, s.node.config.Interval)))
	}

	transport.SleepUntil(ctx, now.Add(delay))
	select {
	case <-ctx.Done():
	case <-recovered:
	case <-time.After(time.Until(retryAt)):
	}
}

// watch applies the messages of one stream until it fails, and returns the cause.
func (s *subscriber) watch(ctx context.Context, conn *transport.Conn) (failure *transport.Error, wasOpen bool) {
	request := &wire.ConfigWatchRequest{Node: s.node.description.Key, SealingKey: s.settings.key.Public(), InMemory: true}
	stream, err := s.node.cursor.Attempt(conn, requestTimeout).Open(ctx, wire.MethodWatch, request)
	if err != nil {
		return transport.AsError(err), false
	}
	defer stream.Close()
	defer startStoppable(ctx, func(ctx context.Context) { s.closeWhenLeft(ctx, stream) })()

	for {
		var message wire.ConfigDesired
		err := stream.Receive(&message, time.Time{})
		if err == nil {
			err = s.handle(ctx, conn.Address, &message)
		}
		if err != nil {
			return transport.AsError(err), true
		}
	}
}

// closeWhenLeft ends the stream once pushes succeed on another connection. A replica that is cut off from its cluster
// keeps its streams open for a while, and only the pushes notice.
func (s *subscriber) closeWhenLeft(ctx context.Context, stream *transport.Stream) {
	for {
		confirmed, recovered := s.node.cursor.Confirmed()
		if confirmed != nil && confirmed != stream.Conn {
			stream.Close()
			return
		}
		select {
		case <-recovered:
		case <-ctx.Done():
			return
		}
	}
}

func (s *subscriber) handle(ctx context.Context, address string, message *wire.ConfigDesired) error {
	s.hasWarned = false
	if message.Revision < s.revision {
		// A follower is often a moment behind the first push, so this moves the pushes only if it lasts.
		const format = "%s is behind revision %d"
		return transport.Errorf(transport.Overloaded, transport.CodeUnavailable, format, address, s.revision)
	}
	s.revision = message.Revision
	// It is meant for the node's successor.
	if message.Epoch > s.epoch {
		return nil
	}

	// The desired values come first among the assignments, so that they share their positions.
	due := s.dueValues(message)
	var assignments []assignment
	for _, desired := range due {
		assignments = append(assignments, s.settings.open(desired))
		s.changed[desired.Key] = true
	}
	if message.Complete {
		assignments = append(assignments, s.resets(message)...)
	}
	outcomes := s.settings.apply(ctx, assignments)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	for at, desired := range due {
		s.addReport(desired, outcomes[at])
	}
	if message.Complete {
		s.settings.confirm()
	}

	// Push first, so that a client that sees the outcome also sees the value. A failure is in the node's status.
	if s.settings.version.Load() != s.settings.pushedVersion.Load() {
		_, _ = s.node.requests.add(false).wait(ctx)
	}
	if err := s.sendReports(ctx); err != nil {
		return transport.Errorf(transport.Interrupted, transport.CodeUnavailable, "cannot report on settings: %v", err)
	}

	// A new stream makes the replica store the node's current key.
	if slices.ContainsFunc(assignments, func(a assignment) bool { return a.err != nil }) {
		return transport.Errorf(transport.Overloaded, transport.CodeUnavailable, "a secret was sealed with another key")
	}
	return nil
}

// dueValues returns the values to apply. A pending value that has been applied only needs its report again.
func (s *subscriber) dueValues(message *wire.ConfigDesired) (due []*wire.ConfigDesiredValue) {
	for _, desired := range message.Settled {
		if last := s.reports[desired.Key]; last == nil || last.Change != desired.Change {
			due = append(due, desired)
		}
	}
	for _, desired := range message.Values {
		last := s.reports[desired.Key]
		if last != nil && last.Change == desired.Change && last.Attempt > desired.Attempts {
			s.unsent[desired.Key] = last
		} else {
			due = append(due, desired)
		}
	}
	return due
}

// resets returns the keys that are in neither list to their defaults, and forgets their reports.
func (s *subscriber) resets(message *wire.ConfigDesired) (assignments []assignment) {
	unlisted := maps.Clone(s.changed)
	for _, desired := range slices.Concat(message.Settled, message.Values) {
		delete(unlisted, desired.Key)
	}

	for _, key := range slices.Sorted(maps.Keys(unlisted)) {
		delete(s.changed, key)
		delete(s.reports, key)
		// The error of a rejected value stays if the setting has kept its default.
		if slot := s.settings.byKey[key]; slot != nil && slot.mayBeChanged() {
			assignments = append(assignments, assignment{key: key})
		}
	}
	return assignments
}

func (s *subscriber) addReport(desired *wire.ConfigDesiredValue, result outcome) {
	report := &wire.ConfigReport{
		Change:  desired.Change,
		Key:     desired.Key,
		Outcome: result.kind,
		Error:   result.reason,
		Attempt: desired.Attempts + 1,
	}
	s.reports[desired.Key], s.unsent[desired.Key] = report, report
	if result.kind == applied {
		s.node.config.Logger.Info("applied a setting", "key", desired.Key, "change", desired.Change)
	}
}

func (s *subscriber) sendReports(ctx context.Context) error {
	for reports := range slices.Chunk(slices.Collect(maps.Values(s.unsent)), reportsPerRequestMax) {
		request := &wire.ConfigReportRequest{Node: s.node.description.Key, Reports: reports}
		backoff := pacing.UpTo(s.node.config.Interval)
		err := s.node.cursor.Do(ctx, requestTimeout, backoff, func(attempt *transport.Attempt) error {
			return attempt.Call(ctx, wire.MethodReport, request, &wire.ConfigReportReply{})
		})
		if err != nil {
			return err
		}
		for _, report := range reports {
			delete(s.unsent, report.Key)
		}
	}
	return nil
}
