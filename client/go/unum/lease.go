package unum

import (
	"context"
	"os"
	"strings"
	"time"

	"unum.invalid/unum.git/client/go/internal/pacing"
	"unum.invalid/unum.git/client/go/internal/transport"
	"unum.invalid/unum.git/client/go/internal/wire"
)

const (
	// A lower feature level would reject columns of node_info.
	featureLevelMin = 4
	// The feature level that has presence and the status stopped.
	featureLevelPresence = 6

	// A name that has been registered before needs two requests, because the first only learns its latest epoch.
	registrationsPerAttempt = 2
)

// lease is the right to push as the node. Only the runner uses it.
type lease struct {
	epoch        uint64
	sequence     uint64
	featureLevel uint32
	// The tables whose rows the cluster is known to have.
	stored map[string]storedTable
}

// newInstance describes one Node. Its own ID keeps two nodes of one name in a program from displacing each other.
func newInstance(id, ip string) *wire.Instance {
	// Each detail is optional.
	host, _ := os.Hostname()
	read := func(path string) string {
		contents, _ := os.ReadFile(path)
		return truncate(strings.TrimSpace(string(contents)), descriptionCharsMax)
	}
	return &wire.Instance{
		Id:        id,
		Host:      truncate(host, descriptionCharsMax),
		Ip:        ip,
		BootId:    read("/proc/sys/kernel/random/boot_id"),
		MachineId: read("/etc/machine-id"),
	}
}

// acquire registers the node. It states the latest epoch that it knows, so that a request which the network has
// delayed cannot displace a newer holder.
func (n *Node) acquire(ctx context.Context, instance *wire.Instance, backoff *pacing.Backoff) (*lease, error) {
	request := &wire.RegisterRequest{Node: n.description.Key, Instance: instance, After: new(uint64(0))}
	var reply wire.RegisterReply
	err := n.cursor.Do(ctx, timeoutWithin(ctx), backoff, func(attempt *transport.Attempt) error {
		for range registrationsPerAttempt {
			if err := attempt.Call(ctx, wire.MethodRegister, request, &reply); err != nil {
				return err
			}
			late, isLate := reply.Result.(*wire.RegisterReply_LastEpoch)
			if !isLate {
				return nil
			}
			request.After = new(late.LastEpoch)
		}
		const format = "%s: another publisher is registering the same node"
		return transport.Errorf(transport.Busy, transport.CodeUnavailable, format, attempt.Conn.Address)
	})
	if err != nil {
		return nil, err
	}

	if reply.FeatureLevel < featureLevelMin {
		const format = "the cluster is at feature level %d, and this client needs level %d; run `unum upgrade finalize`"
		return nil, errorf(CodeInvalidRequest, format, reply.FeatureLevel, featureLevelMin)
	}
	switch result := reply.Result.(type) {
	case *wire.RegisterReply_Epoch:
		return &lease{epoch: result.Epoch, featureLevel: reply.FeatureLevel}, nil
	case *wire.RegisterReply_Held:
		return nil, errorf(CodeLeaseHeld, "%s. This node keeps trying, and resumes when the lease ends", result.Held)
	default:
		return nil, errorf(CodeInternal, "the reply to a registration has no result")
	}
}

// release ends the lease, and marks the node as stopped or removes it.
func (n *Node) release(ctx context.Context, held *lease) error {
	request := &wire.ReleaseRequest{
		Node:    n.description.Key,
		Epoch:   held.epoch,
		Remove:  n.config.RemoveOnClose,
		Stopped: !n.config.RemoveOnClose && held.featureLevel >= featureLevelPresence,
	}
	var reply wire.ReleaseReply
	err := n.cursor.Do(ctx, timeoutWithin(ctx), pacing.Interactive(), func(attempt *transport.Attempt) error {
		return attempt.Call(ctx, wire.MethodRelease, request, &reply)
	})
	if err == nil && request.Remove && !reply.Removed {
		n.config.Logger.Warn("node not removed, because it has another publisher")
	}
	return err
}

// timeoutWithin returns the time for one request, so that its attempts share what ctx has left.
func timeoutWithin(ctx context.Context) time.Duration {
	if deadline, ok := ctx.Deadline(); ok {
		return min(time.Until(deadline), requestTimeout)
	}
	return requestTimeout
}
