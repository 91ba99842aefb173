package unum

import (
	"context"
	"slices"
	"sync"
	"time"

	"unum.invalid/unum.git/client/go/internal/pacing"
	"unum.invalid/unum.git/client/go/internal/transport"
	"unum.invalid/unum.git/client/go/internal/wire"
)

// How long a broken stream's own replica has to answer, so that another can do so within the replica's grace period.
const reopenTimeout = 200 * time.Millisecond

// presence holds a lease's presence stream, so that the cluster notices at once when the process ends.
//
// A replica takes a closed connection for a crash unless a newer stream opens soon. A stream is therefore closed only
// after its successor is open, and a broken one is replaced at once. Otherwise it only follows the pushes.
type presence struct {
	node  *Node
	epoch uint64
	// Notified after each accepted push.
	contact signal
	stop    func()

	// The number of the last attempt.
	number  uint64
	backoff *pacing.Backoff
	// The connection that has answered last, whether or not its replica watches the stream.
	settledAt *transport.Conn
	// Both are nil without a watched stream.
	held    *transport.Stream
	ended   chan error
	readers sync.WaitGroup
}

func startPresence(node *Node, epoch uint64) *presence {
	p := &presence{node: node, epoch: epoch, contact: newSignal(), backoff: pacing.UpTo(pacing.PauseMax)}
	// The stream must last until the lease is released, which is after the node's context has ended.
	p.stop = startStoppable(context.Background(), p.run)
	return p
}

func (p *presence) run(ctx context.Context) {
	defer p.readers.Wait()
	defer p.hold(nil)
	for {
		select {
		case <-ctx.Done():
			return
		case <-p.contact:
			p.followPushes(ctx)
		case err := <-p.ended:
			address := p.held.Conn.Address
			p.hold(nil)
			p.settledAt = nil
			if transport.AsError(err).Kind != transport.Ended && ctx.Err() == nil {
				p.replaceBroken(ctx, address)
			}
			p.contact.take()
		}
	}
}

// followPushes opens a stream if the pushes have moved to another connection.
func (p *presence) followPushes(ctx context.Context) {
	began := time.Now()
	retryAt, _ := p.backoff.RetryAt(began)
	// A slow cluster ignores crashes, and needs no more writes.
	if began.Before(retryAt) || p.node.cursor.Link.IsSlow() {
		return
	}

	conn := p.node.cursor.Current()
	defer conn.Release()
	if conn != p.settledAt && p.open(ctx, conn, requestTimeout) != nil {
		p.backoff.Fail(began, time.Now(), 0)
	}
}

// replaceBroken turns first to the stream's own replica, which drops its suspicion as soon as the request arrives.
func (p *presence) replaceBroken(ctx context.Context, address string) {
	brokeAt := time.Now()
	isPrompt := func() bool { return time.Since(brokeAt) < reopenTimeout }
	others := p.othersAfter(address)
	timeout := reopenTimeout
	if len(others) == 0 {
		timeout = requestTimeout
	}

	// A dying replica can close its port after its connections.
	err := p.openAt(ctx, address, timeout)
	if err != nil && isPrompt() {
		err = p.openAt(ctx, address, timeout-time.Since(brokeAt))
	}
	// A replica that is down suspects nobody, and its nodes must not all reconnect at once.
	if err != nil && transport.AsError(err).Kind == transport.NotReached && isPrompt() {
		return
	}

	for _, other := range others {
		if err == nil || ctx.Err() != nil {
			break
		}
		if err = p.openAt(ctx, other, requestTimeout); err == nil {
			p.node.cursor.Move(address, other)
		}
	}

	// The node may have been taken for dead, which a push undoes.
	if p.held == nil || !isPrompt() {
		p.node.requests.add(false)
	}
}

// othersAfter returns the other replicas, in the order in which the pushes would try them.
func (p *presence) othersAfter(own string) []string {
	addresses := p.node.pool.Addresses()
	for at, address := range addresses {
		if address == own {
			return slices.Concat(addresses[at+1:], addresses[:at])
		}
	}
	return addresses
}

func (p *presence) openAt(ctx context.Context, address string, timeout time.Duration) error {
	conn := p.node.pool.Acquire(address)
	defer conn.Release()
	return p.open(ctx, conn, timeout)
}

func (p *presence) open(ctx context.Context, conn *transport.Conn, timeout time.Duration) error {
	// Even a failed attempt may supersede the open stream.
	p.settledAt = nil
	p.number++
	stream, err := p.request(ctx, p.node.cursor.Attempt(conn, timeout))
	if err != nil {
		p.node.config.Logger.Debug("cannot open a presence stream", "error", err)
		return err
	}

	p.settledAt = conn
	p.backoff.Reset()
	p.hold(stream)
	return nil
}

// request returns nil if the replica does not watch the stream.
func (p *presence) request(ctx context.Context, attempt *transport.Attempt) (*transport.Stream, error) {
	address, err := attempt.LocalAddress(ctx)
	if err != nil {
		return nil, err
	}
	request := &wire.PresenceRequest{Node: p.node.description.Key, Epoch: p.epoch, Stream: p.number, LocalAddress: address}
	stream, err := attempt.Open(ctx, wire.MethodPresence, request)
	if err != nil {
		return nil, err
	}

	var reply wire.PresenceReply
	if err := stream.Receive(&reply, attempt.Deadline); err != nil || !reply.Watched {
		stream.Close()
		return nil, err
	}
	return stream, nil
}

// hold replaces the held stream, and watches for the new one's end.
func (p *presence) hold(stream *transport.Stream) {
	if p.held != nil {
		p.held.Close()
	}
	p.held, p.ended = stream, nil
	if stream == nil {
		return
	}

	ended := make(chan error, 1)
	p.ended = ended
	p.readers.Go(func() {
		var err error
		for err == nil {
			err = stream.Receive(&wire.PresenceReply{}, time.Time{})
		}
		ended <- err
	})
}
