package unum

import (
	"time"

	"unum.invalid/unum.git/client/go/internal/certs"
	"unum.invalid/unum.git/client/go/internal/pacing"
	"unum.invalid/unum.git/client/go/internal/transport"
	"unum.invalid/unum.git/client/go/internal/wire"
)

const (
	// The average time between discoveries in push intervals, and its bounds. Each costs a replica a call.
	intervalsPerDiscovery = 6
	discoveryIntervalMin  = 10 * time.Second
	discoveryIntervalMax  = time.Minute

	// The certificates are reloaded once per push interval, within these bounds.
	reloadIntervalMin = 500 * time.Millisecond
	reloadIntervalMax = 30 * time.Second
)

// keepDiscovering lets the node outlive the replicas that it was configured with.
func (n *Node) keepDiscovering() {
	// The first discovery comes early, because the node may know only one replica.
	pause := discoveryIntervalMin
	for n.sleep(pacing.Scale(pause, pacing.Between(0.75, 1.25))) {
		pause = min(max(intervalsPerDiscovery*n.config.Interval, discoveryIntervalMin), discoveryIntervalMax)
		// Failed pushes already report an outage.
		if err := n.discover(); err != nil {
			n.config.Logger.Debug("endpoint discovery failed", "error", err)
		}
	}
}

// discover asks only a replica that accepts the pushes, so that it adds nothing to an outage or an overload.
func (n *Node) discover() error {
	if conn, _ := n.cursor.Confirmed(); conn == nil || n.cursor.Link.IsSlow() {
		return nil
	}
	conn := n.cursor.Current()
	defer conn.Release()

	var reply wire.StatusReply
	attempt := n.cursor.Attempt(conn, requestTimeout)
	if err := attempt.Call(n.ctx, wire.MethodStatus, &wire.StatusRequest{}, &reply); err != nil {
		return err
	}
	// A replica that is not bootstrapped knows no members.
	if len(reply.Endpoints) == 0 {
		return nil
	}
	return n.pool.SetDiscovered(reply.Endpoints)
}

func (n *Node) keepReloading(directory *certs.Directory) {
	for n.sleep(min(max(n.config.Interval, reloadIntervalMin), reloadIntervalMax)) {
		err := directory.Reload()
		n.status.update(func(status *Status) { status.CertificateErr = err })
	}
}

// sleep reports whether the node is still running afterwards.
func (n *Node) sleep(pause time.Duration) bool {
	transport.SleepUntil(n.ctx, time.Now().Add(pause))
	return n.ctx.Err() == nil
}
