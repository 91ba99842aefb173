package unum

import (
	"context"
	"fmt"
	"sync"
	"time"

	"unum.invalid/unum.git/client/go/internal/secrets"
	"unum.invalid/unum.git/client/go/internal/wire"
)

// How long a change waits for a setting's validator and callback before it is reported as failed.
const callbackTimeout = 5 * time.Second

const (
	applied  = wire.ConfigOutcome_CONFIG_OUTCOME_APPLIED
	rejected = wire.ConfigOutcome_CONFIG_OUTCOME_REJECTED
	failed   = wire.ConfigOutcome_CONFIG_OUTCOME_FAILED
)

type outcome struct {
	kind   wire.ConfigOutcome
	reason string
}

// slot is a registered setting. At most one goroutine runs its validator and callback.
type slot struct {
	control
	key, dataType, defaultText, description string
	isSecret                                bool

	mu sync.Mutex
	// The latest change that has not started. After a hung callback, the setting thus still reaches its desired value.
	next      *slotChange
	isRunning bool
	// The last change, if its outcome came too late to be reported.
	late *slotChange
	// Whether a value has arrived encrypted.
	wasSealed bool
	// The last value that was checked for a credential, and the result.
	checkedText   string
	hasCredential bool
}

type slotChange struct {
	// Nil restores the default.
	text *string
	// Set before done is closed.
	outcome     outcome
	done        chan struct{}
	isAbandoned bool
}

// hides reports whether a value of this setting must stay out of tables, messages and files.
func (s *slot) hides(text string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isSecret || s.wasSealed {
		return true
	}
	if text != s.checkedText {
		s.checkedText, s.hasCredential = text, secrets.IsSecretValue(text)
	}
	return s.hasCredential
}

func (s *slot) markSealed() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.wasSealed = true
}

// mayBeChanged reports whether the value is not the default, or may become another.
func (s *slot) mayBeChanged() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.isRunning || s.text() != s.defaultText
}

// apply changes the value, and waits for the outcome within the callback timeout.
func (s *slot) apply(ctx context.Context, owner *settings, text *string) outcome {
	change := &slotChange{text: text, done: make(chan struct{})}
	s.mu.Lock()
	late := s.late
	s.late = nil
	if late != nil && isSameText(late.text, text) {
		s.mu.Unlock()
		return late.outcome
	}
	s.next = change
	if !s.isRunning {
		s.isRunning = true
		owner.node.calls.start(func() { s.work(owner) })
	}
	s.mu.Unlock()

	select {
	case <-change.done:
	case <-ctx.Done():
	case <-time.After(callbackTimeout):
	}

	// From here on, an outcome has either arrived or counts as late.
	s.mu.Lock()
	defer s.mu.Unlock()
	select {
	case <-change.done:
		return change.outcome
	default:
		change.isAbandoned = true
		return outcome{failed, fmt.Sprintf("the validator or callback has not returned within %s", callbackTimeout)}
	}
}

// work runs the waiting changes, until there is none or the node closes.
func (s *slot) work(owner *settings) {
	var last *slotChange
	for {
		s.mu.Lock()
		change := s.next
		s.next = nil
		if change == nil || owner.node.ctx.Err() != nil {
			s.isRunning = false
			isLate := last != nil && last.isAbandoned
			if isLate {
				s.late = last
			}
			s.mu.Unlock()
			if isLate {
				owner.reportLateOutcome()
			}
			return
		}
		s.mu.Unlock()

		result := s.run(owner, change.text)
		s.mu.Lock()
		change.outcome = result
		close(change.done)
		s.mu.Unlock()
		last = change
	}
}

func (s *slot) run(owner *settings, text *string) outcome {
	before := s.text()
	err := s.set(text)
	// A push may have seen a value that a panic has since undone.
	if s.text() != before || err != nil {
		owner.version.Add(1)
	}
	if err == nil {
		return outcome{kind: applied}
	}

	secret := ""
	if text != nil && s.hides(*text) {
		secret = *text
	}
	return outcome{rejected, truncate(secrets.Redact(err.Error(), secret), reasonBytesMax)}
}

func isSameText(a, b *string) bool {
	return a == b || (a != nil && b != nil && *a == *b)
}
