package pacing

import (
	"math"
	"time"
)

const (
	// The largest offset. Longer intervals need no wider spread.
	offsetMax = 30 * time.Second

	// The offset is divided among this many gaps, because rates over a very short one would be noisy.
	offsetSteps = 2

	// Keeps the arithmetic from overflowing.
	paceMax = 128
)

// Schedule has the times of periodic pushes. It moves forward once by a random offset, which spreads a fleet, and is
// then fixed, so that neither an outage nor an extra push aligns the nodes again. Under a pace it skips rounds.
type Schedule struct {
	interval time.Duration
	// By how much each of the next steps gaps is shortened.
	step  time.Duration
	steps int
	// When the next round would be due at a pace of 1.
	unpaced time.Time
	pace    float64
	// The fraction of a round that earlier paces have left to skip.
	carry float64
}

// NewSchedule returns a schedule whose first round is due now. random is in [0, 1).
func NewSchedule(interval time.Duration, random float64, now time.Time) *Schedule {
	step := Scale(offsetMax, random) % interval / offsetSteps
	return &Schedule{interval: interval, step: step, steps: offsetSteps, unpaced: now, pace: 1, carry: random}
}

// Due returns the time of the next round.
func (s *Schedule) Due() time.Time {
	return s.unpaced.Add(s.interval * time.Duration(s.roundsToSkip()))
}

// SetPace lengthens the gaps by this factor on average, starting with the current one.
func (s *Schedule) SetPace(pace float64) {
	s.pace = min(max(pace, 1), paceMax)
}

// Advance records that a round starts. An early one changes nothing, and a late one replaces all that were missed.
func (s *Schedule) Advance(now time.Time) {
	due := s.Due()
	if now.Before(due) {
		return
	}

	_, s.carry = math.Modf(s.roundsToSkip())
	s.unpaced = due.Add(s.interval)
	if s.steps > 0 {
		s.unpaced = s.unpaced.Add(-s.step)
		s.steps--
	}
	if !s.unpaced.After(now) {
		s.unpaced = now.Add(s.interval - now.Sub(s.unpaced)%s.interval)
	}
}

func (s *Schedule) roundsToSkip() float64 {
	if s.steps == offsetSteps {
		return s.carry
	}
	return s.carry + s.pace - 1
}
