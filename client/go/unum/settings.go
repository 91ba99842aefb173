package unum

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"unum.invalid/unum.git/client/go/internal/pacing"
	"unum.invalid/unum.git/client/go/internal/secrets"
	"unum.invalid/unum.git/client/go/internal/transport"
	"unum.invalid/unum.git/client/go/internal/wire"
)

const (
	configTable = "config"
	settingsMax = 10_000

	// How long the file and the cluster's first values may each delay a push.
	loadTimeout = 2 * time.Second

	missingSecret = "the secret of the node's type was not encrypted for this node; set it again with SET CONFIG"
)

// settings has a node's settings. One goroutine applies values at a time: the subscriber, or without one the runner.
type settings struct {
	node  *Node
	slots []*slot
	byKey map[string]*slot
	// Nil without TLS.
	key *secrets.Key
	// Nil without a settings file.
	file *settingsFile

	// Counts the changes of the table config.
	version, pushedVersion atomic.Uint64
	// Closed once the cluster's values are applied.
	received     chan struct{}
	markReceived func()
	unsaved      signal
	lateOutcome  signal

	// The last read of the cluster's values that was applied for this lease.
	lastRead *wire.SettingsReply
	// For each key, the newest change that has arrived. An older one only stands in, and leaves the key's error.
	newest map[string]uint64
	// The keys of the secrets that this node cannot read.
	unreadable map[string]bool
}

// assignment is a value for one setting.
type assignment struct {
	key string
	// Nil restores the default.
	text *string
	// Zero for a value that has no change.
	change uint64
	// Why the value cannot be decrypted.
	err error
}

func newSettings(node *Node) *settings {
	received := make(chan struct{})
	return &settings{
		node:         node,
		byKey:        map[string]*slot{},
		received:     received,
		markReceived: sync.OnceFunc(func() { close(received) }),
		unsaved:      newSignal(),
		lateOutcome:  newSignal(),
		newest:       map[string]uint64{},
		unreadable:   map[string]bool{},
	}
}

func (s *settings) add(slot *slot) error {
	if s.byKey[slot.key] != nil {
		return fmt.Errorf("setting %s is registered twice; use one key for each setting", slot.key)
	}
	if len(s.slots) == settingsMax {
		return fmt.Errorf("the node has too many settings; the limit is %d", settingsMax)
	}
	slot.isSecret = slot.hides(slot.defaultText)
	s.slots = append(s.slots, slot)
	s.byKey[slot.key] = slot
	return nil
}

func (s *settings) exist() bool {
	return len(s.slots) > 0
}

// prepare finds the settings file and the key for secrets.
func (s *settings) prepare() (err error) {
	config := s.node.config
	if !s.exist() {
		return nil
	}
	s.file = findSettingsFile(config)
	if config.Certs == "" {
		return nil
	}

	if s.key, err = secrets.KeyIn(config.Certs); err != nil {
		config.Logger.Warn("using a temporary key, so secrets cannot be decrypted after a restart", "error", err)
		s.key, err = secrets.NewKey()
	}
	return err
}

type configRow struct {
	Key, Value, Type, DefaultValue string
	Dynamic, Secret                bool
	Description                    string
}

// table returns the table config and its version, or no table if there are no settings.
func (s *settings) table() ([]snapshot, uint64, error) {
	if !s.exist() {
		return nil, 0, nil
	}
	version := s.version.Load()
	rows := make([]configRow, len(s.slots))
	for at, slot := range s.slots {
		row := configRow{slot.key, slot.text(), slot.dataType, slot.defaultText, true, false, slot.description}
		if slot.hides(row.Value) {
			row.Value, row.DefaultValue, row.Secret = secrets.Mask, secrets.Mask, true
		}
		rows[at] = row
	}
	table, err := snapshotOf(configTable, rows)
	return []snapshot{table}, version, err
}

// open decrypts a desired value.
func (s *settings) open(desired *wire.ConfigDesiredValue) assignment {
	config := s.node.config
	text, isSealed, err := s.key.Open(config.Type, config.ID, desired.Key, desired.Value)
	if slot := s.byKey[desired.Key]; slot != nil && isSealed {
		slot.markSealed()
	}
	return assignment{key: desired.Key, text: &text, change: desired.Change, err: err}
}

// apply applies values as a set, and records their errors. A rejected value is tried again after another was accepted,
// because its validator may depend on that one.
func (s *settings) apply(ctx context.Context, assignments []assignment) []outcome {
	outcomes := make([]outcome, len(assignments))
	var due, refused []int
	for at, assignment := range assignments {
		switch {
		case s.byKey[assignment.key] == nil:
			outcomes[at] = outcome{rejected, "the program has no such setting"}
		case assignment.err != nil:
			outcomes[at] = outcome{rejected, assignment.err.Error()}
		default:
			due = append(due, at)
		}
	}

	for len(due) > 0 {
		at := due[0]
		due = due[1:]
		slot := s.byKey[assignments[at].key]
		before := slot.text()
		outcomes[at] = slot.apply(ctx, s, assignments[at].text)
		if outcomes[at].kind == rejected {
			refused = append(refused, at)
		} else if slot.text() != before {
			due = append(due, refused...)
			refused = nil
		}
	}

	// After an interruption, the outcomes say nothing about the values.
	if ctx.Err() == nil {
		s.recordErrors(assignments, outcomes)
	}
	return outcomes
}

func (s *settings) recordErrors(assignments []assignment, outcomes []outcome) {
	s.node.status.update(func(status *Status) {
		for at, assignment := range assignments {
			key := assignment.key
			isStandIn := assignment.text != nil && assignment.change < s.newest[key]
			s.newest[key] = max(s.newest[key], assignment.change)
			switch {
			case s.byKey[key] == nil:
			case outcomes[at].kind != applied:
				status.SettingErrors[key] = errors.New(outcomes[at].reason)
				if assignment.err != nil {
					s.unreadable[key] = true
				}
			case !isStandIn:
				delete(status.SettingErrors, key)
				delete(s.unreadable, key)
			}
		}
	})
}

// confirm records that the settings have the cluster's values.
func (s *settings) confirm() {
	origin := OriginCluster
	if len(s.unreadable) > 0 {
		origin = OriginIncomplete
	}
	s.node.status.update(func(status *Status) { status.SettingsOrigin = origin })
	s.markReceived()
	s.unsaved.notify()
}

func (s *settings) areFromCluster() bool {
	select {
	case <-s.received:
		return true
	default:
		return false
	}
}

// reportLateOutcome asks for a push and then a new stream, on which the cluster delivers the failed values again.
func (s *settings) reportLateOutcome() {
	s.lateOutcome.notify()
	s.node.requests.add(false)
}

func (s *settings) isLoaded() bool {
	return s.lastRead != nil
}

// forgetLoad starts again for a new lease. The node may have been removed, and change IDs may be another cluster's.
func (s *settings) forgetLoad() {
	s.lastRead = nil
	clear(s.newest)
}

// load reads and applies the cluster's values. It needs no lease, and reports nothing.
func (s *settings) load(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	keys := slices.Sorted(maps.Keys(s.byKey))
	request := &wire.SettingsRequest{Node: s.node.description.Key, Keys: keys, SealingKey: s.key.Public()}
	reply := &wire.SettingsReply{}
	err := s.node.cursor.Do(ctx, timeoutWithin(ctx), pacing.UpTo(loadTimeout), func(attempt *transport.Attempt) error {
		return attempt.Call(ctx, wire.MethodReadSettings, request, reply)
	})
	if err != nil {
		// The stream delivers the same values, and reports its own failures.
		s.node.config.Logger.Debug("cannot load the settings before the first push", "error", err)
		return
	}

	// A node that waits for its lease reads again and again.
	reply.Revision = 0
	if s.lastRead != nil && proto.Equal(reply, s.lastRead) {
		return
	}
	s.apply(ctx, s.assignmentsOf(reply))
	if ctx.Err() != nil {
		return
	}
	s.recordMissing(reply.Missing)
	s.lastRead = reply
	s.confirm()
}

func (s *settings) assignmentsOf(reply *wire.SettingsReply) []assignment {
	// A read is linearizable, so even an older change is the current one.
	clear(s.newest)
	var assignments []assignment
	isListed := map[string]bool{}
	for _, desired := range reply.Values {
		assignments = append(assignments, s.open(desired))
		isListed[desired.Key] = true
	}

	known := s.node.status.get().SettingErrors
	for _, slot := range s.slots {
		needsReset := slot.mayBeChanged() || known[slot.key] != nil
		if needsReset && !isListed[slot.key] && !slices.Contains(reply.Missing, slot.key) {
			assignments = append(assignments, assignment{key: slot.key})
		}
	}
	return assignments
}

func (s *settings) recordMissing(keys []string) {
	s.node.status.update(func(status *Status) {
		for _, key := range keys {
			status.SettingErrors[key] = errors.New(missingSecret)
			s.unreadable[key] = true
			// The value that the node has only stands in for the missing one.
			s.newest[key]++
		}
	})
}
