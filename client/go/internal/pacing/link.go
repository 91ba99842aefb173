package pacing

import (
	"math"
	"sync"
	"time"
)

const (
	// A reply within this time shows that the cluster is not slow.
	prompt = time.Second

	// A silent cluster cannot state its pace, so a node adds this for each TTL of silence, up to the maximum.
	ownPacePerTTL = 1.5
	ownPaceMax    = 6.0

	// Without a pace, a node stays at a silent replica only for this part of its TTL.
	unpacedWaitsPerTTL = 6
)

type health int

const (
	// A silent replica probably hangs.
	responsive health = iota
	// The current replica is slow, and the others may not be.
	slowReplica
	// Another replica would be no faster.
	slowCluster
	// The cluster was slow, and has not replied since.
	silentCluster
	// The latest round reached no replica. The cluster will be slow when it returns, because all nodes reconnect.
	unreachable
)

// Reaction is what to do after a timeout.
type Reaction int

const (
	// Stay means to pause, and try the same replica again.
	Stay Reaction = iota
	// Leave means to try the next replica at once.
	Leave
	// LeaveAndPause means to pause, and try the next replica.
	LeaveAndPause
)

// Link is what the users of a connection know of the cluster's health. Leaving a silent replica cures a hang, but
// worsens an overload, so a node stays as long as its TTL allows. It is safe for concurrent use.
type Link struct {
	ttl time.Duration

	mu     sync.Mutex
	health health
	pace   float64
	// The replicas that were left in the state responsive or silentCluster.
	left               int
	clusterSilentSince time.Time
	// The latest news from the current replica. At most one is set.
	answeredAt         time.Time
	replicaSilentSince time.Time
}

// NewLink returns the state of a new connection for a node with this TTL.
func NewLink(ttl time.Duration) *Link {
	return &Link{ttl: ttl, pace: 1}
}

// WaitMax returns the longest time for one attempt. Zero means that it should leave time for another replica.
func (l *Link) WaitMax() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch l.health {
	case responsive:
		return 0
	case slowReplica:
		return Scale(l.ttl, l.pace/2)
	default:
		return math.MaxInt64
	}
}

// IsUnreachable reports whether the latest round reached no replica.
func (l *Link) IsUnreachable() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.health == unreachable
}

// IsSlow reports whether replies have been slow or missing, so that further requests would do harm.
func (l *Link) IsSlow() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.isHealthy() && l.health != unreachable
}

// GapFactor returns the factor for the next gap between pushes. random is in [0, 1).
func (l *Link) GapFactor(now time.Time, random float64) float64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	pace := l.pace
	if l.health == silentCluster {
		pace += min(ownPaceMax, ownPacePerTTL*float64(now.Sub(l.clusterSilentSince))/float64(l.ttl))
	}
	return pace - (pace-1)*random/2
}

// SetPace records the pace of a reply. Call it before the method for the reply's outcome.
func (l *Link) SetPace(pace float64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pace = min(max(pace, 1), paceMax)
}

// Answered records a success.
func (l *Link) Answered(took time.Duration, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.answeredAt = now
	l.replicaSilentSince = time.Time{}

	isSlow, isPaced := took >= prompt, l.pace > 1
	switch {
	case isSlow && isPaced:
		l.enter(slowCluster)
	case isSlow || isPaced:
		l.enter(slowReplica)
	default:
		l.enter(responsive)
	}
}

// Refused records a refusal for a cause other than overload, such as a lost quorum.
func (l *Link) Refused() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.health == silentCluster {
		l.enter(slowCluster)
	}
}

// Overloaded records a refusal because of overload.
func (l *Link) Overloaded() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.pace <= 1 && (l.isHealthy() || l.health == slowReplica) {
		l.enter(slowReplica)
	} else {
		l.enter(slowCluster)
	}
}

// TimedOut records the timeout of a request.
func (l *Link) TimedOut(replicas int, sent, now time.Time) Reaction {
	l.mu.Lock()
	defer l.mu.Unlock()
	waited := now.Sub(sent)

	// The replica has just answered another request.
	if !l.answeredAt.IsZero() && now.Sub(l.answeredAt) <= waited/2 {
		return Stay
	}
	l.answeredAt = time.Time{}
	if l.replicaSilentSince.IsZero() {
		l.replicaSilentSince = now
	}

	switch l.health {
	case responsive, slowReplica:
		// At most half of the replicas can hang in a cluster that works.
		l.health = responsive
		l.left++
		if l.left >= replicas/2 {
			l.enter(slowCluster)
		}
		return Leave
	case slowCluster, unreachable:
		l.enter(silentCluster)
		l.clusterSilentSince = sent
	}

	// The cause may be this replica after all, so the wait is limited.
	silence := now.Sub(l.replicaSilentSince)
	if l.pace > 1 && silence < Scale(l.ttl, l.pace) {
		return Stay
	}
	if l.pace <= 1 && silence+waited < l.ttl/unpacedWaitsPerTTL {
		return Stay
	}

	// The node may have missed the start of an overload, so it pauses after each pass over the replicas.
	l.left++
	if l.left%replicas == 0 {
		return LeaveAndPause
	}
	return Leave
}

// RoundFailed records the end of a failed round.
func (l *Link) RoundFailed(hasReached bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !hasReached {
		l.enter(unreachable)
	} else if l.health == unreachable {
		l.enter(slowCluster)
	}
}

// Moved records a failover, whatever its cause.
func (l *Link) Moved() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.answeredAt = time.Time{}
	l.replicaSilentSince = time.Time{}
	if l.health == slowReplica {
		l.enter(responsive)
	}
}

func (l *Link) isHealthy() bool {
	return l.health == responsive && l.left == 0
}

func (l *Link) enter(state health) {
	l.health = state
	l.left = 0
}
