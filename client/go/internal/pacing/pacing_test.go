package pacing

import (
	"testing"
	"time"
)

// The expected values are those of "Backoff" in docs/reference/PROTOCOL.md, and "Why nodes stay" in
// docs/design/load.md.

var epoch = time.Unix(1_800_000_000, 0)

func expectBetween(t *testing.T, got, low, high time.Duration) {
	t.Helper()
	if got < low || got > high {
		t.Errorf("got %s, want %s to %s", got, low, high)
	}
}

func TestPausesDoubleForASecondAndThenGrowToTheLimit(t *testing.T) {
	backoff := UpTo(5 * time.Second)
	for _, ms := range []time.Duration{20, 40, 80, 160, 320, 320} {
		expectBetween(t, backoff.Fail(epoch, epoch, 0).Sub(epoch), ms*time.Millisecond/2, ms*time.Millisecond)
	}
	for _, lasted := range []time.Duration{2 * time.Second, 4 * time.Second, 12 * time.Second} {
		now, want := epoch.Add(lasted), min(lasted, 5*time.Second)
		expectBetween(t, backoff.Fail(now, now, 0).Sub(now), want/2, want)
	}
}

func TestReplicasDelayIsObeyedBeyondTheLimit(t *testing.T) {
	expectBetween(t, UpTo(time.Second).Fail(epoch, epoch, 10*time.Second).Sub(epoch), 10*time.Second, 15*time.Second)
}

func TestOverloadedReplicaIsLeftInEveryThirdRound(t *testing.T) {
	backoff := UpTo(time.Minute)
	for round := 1; round <= 6; round++ {
		if got := backoff.LeavesOverloadedReplica(); got != (round == 3 || round == 6) {
			t.Errorf("round %d leaves: %v", round, got)
		}
		backoff.Fail(epoch, epoch, 0)
	}
}

func TestScheduleKeepsItsPhaseAfterAnOutageAndSkipsRoundsUnderAPace(t *testing.T) {
	// The offset of 3 seconds shortens the first two gaps.
	schedule := NewSchedule(5*time.Second, 0.1, epoch)
	expectNext := func(nowMs, wantMs int) {
		t.Helper()
		schedule.Advance(epoch.Add(time.Duration(nowMs) * time.Millisecond))
		want := time.Duration(wantMs) * time.Millisecond
		expectBetween(t, schedule.Due().Sub(epoch), want, want)
	}
	expectNext(0, 3500)
	expectNext(3500, 7000)
	expectNext(4000, 7000)
	expectNext(60_000, 62_000)
	schedule.SetPace(3)
	expectNext(72_000, 87_000)
}

func TestNodeLeavesHungReplicasButStaysInAPacedCluster(t *testing.T) {
	const ttl = 15 * time.Second
	link := NewLink(ttl)
	expect := func(at time.Duration, want Reaction) {
		t.Helper()
		if got := link.TimedOut(3, epoch.Add(at-5*time.Second), epoch.Add(at)); got != want {
			t.Errorf("at %s the reaction is %d, want %d", at, got, want)
		}
	}
	expect(5*time.Second, Leave)
	link.Moved()

	link.SetPace(2)
	link.Answered(2*time.Second, epoch.Add(10*time.Second))
	expect(20*time.Second, Stay)
	expect(20*time.Second+2*ttl-time.Second, Stay)
	expect(20*time.Second+2*ttl, Leave)

	// The silence began at 15 seconds, and adds 1.5 to the pace for each TTL.
	if got := link.GapFactor(epoch.Add(15*time.Second+2*ttl), 0); got != 5 {
		t.Errorf("the pace is %v, want 5", got)
	}
}
