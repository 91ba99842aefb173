package transport

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"

	"unum.invalid/unum.git/client/go/internal/certs"
)

const (
	// Keeps an unreachable address from consuming a whole call.
	connectTimeout = 2 * time.Second

	// The handshake timeout while no replica can be reached. It outlasts a replica's queue of handshakes.
	patientHandshakeTimeout = 20 * time.Second

	// The bounds of the silence before a ping. The lower one is gRPC's.
	keepaliveMin     = 10 * time.Second
	keepaliveMax     = time.Minute
	keepaliveTimeout = 10 * time.Second

	// A fixed window spares the pings with which gRPC would size it.
	windowBytes = 1 << 20

	// ReplyBytesMax limits a reply, and a batch of replies.
	ReplyBytesMax = 64 << 20

	portRemedy = "check that a replica runs there, and that the endpoint is its --listen address (port 7400 by default)"
)

// Conn is one socket to a replica. It never reconnects, because gRPC's own backoff would ignore the protocol's rules.
// It closes when its last user releases it.
type Conn struct {
	Address string

	pool        *Pool
	credentials *certs.Credentials
	// The pool's mutex guards it.
	users int
	close context.CancelFunc

	// Closed once either channel or failure is set.
	settled chan struct{}
	channel *grpc.ClientConn
	socket  *socket
	failure *Error
}

// socket records its first error, which gRPC reports only later and as text.
type socket struct {
	net.Conn
	failure atomic.Pointer[error]
}

func (s *socket) Read(buffer []byte) (int, error) {
	count, err := s.Conn.Read(buffer)
	if err != nil {
		s.fail(err)
	}
	return count, err
}

func (s *socket) Close() error {
	s.fail(net.ErrClosed)
	return s.Conn.Close()
}

func (s *socket) fail(err error) {
	s.failure.CompareAndSwap(nil, &err)
}

// Release ends one use of the connection.
func (c *Conn) Release() {
	c.pool.release(c)
}

// run connects, and holds the connection until ctx ends.
func (c *Conn) run(ctx context.Context) {
	err := c.connect(ctx)
	if err != nil {
		c.failure = c.explain(err)
	}
	close(c.settled)

	if err == nil {
		<-ctx.Done()
	}
	// Nothing can be done about an error while closing.
	if c.channel != nil {
		_ = c.channel.Close()
	}
	if c.socket != nil {
		_ = c.socket.Close()
	}
}

func (c *Conn) connect(ctx context.Context) (err error) {
	if err := c.dial(ctx); err != nil {
		return err
	}

	var isTaken atomic.Bool
	take := func(context.Context, string) (net.Conn, error) {
		if isTaken.Swap(true) {
			return nil, errors.New("the connection has closed")
		}
		return c.socket, nil
	}
	c.channel, err = grpc.NewClient("passthrough:///"+c.Address,
		grpc.WithContextDialer(take),
		// The socket already has TLS, if the node uses it.
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDisableRetry(),
		grpc.WithIdleTimeout(0),
		grpc.WithStaticStreamWindowSize(windowBytes),
		grpc.WithStaticConnWindowSize(windowBytes),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{
			Time:    min(max(c.pool.options.TTL/2, keepaliveMin), keepaliveMax),
			Timeout: keepaliveTimeout,
		}),
		grpc.WithDefaultCallOptions(grpc.ForceCodecV2(Codec{}), grpc.MaxCallRecvMsgSize(ReplyBytesMax)),
	)
	if err != nil {
		return err
	}

	// gRPC gives up on a silent server after 20 seconds.
	c.channel.Connect()
	for state := c.channel.GetState(); state != connectivity.Ready; state = c.channel.GetState() {
		if cause := c.socket.failure.Load(); cause != nil {
			return *cause
		}
		if state == connectivity.TransientFailure || !c.channel.WaitForStateChange(ctx, state) {
			return net.ErrClosed
		}
	}
	return nil
}

func (c *Conn) dial(ctx context.Context) error {
	plain, err := (&net.Dialer{Timeout: connectTimeout}).DialContext(ctx, "tcp", c.Address)
	if err != nil {
		return err
	}
	c.socket = &socket{Conn: plain}
	if c.credentials == nil {
		return nil
	}

	timeout := connectTimeout
	if c.pool.isPatient.Load() {
		timeout = patientHandshakeTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	host, _, err := net.SplitHostPort(c.Address)
	if err != nil {
		return err
	}
	secured := tls.Client(plain, c.credentials.TLS(host))
	c.socket.Conn = secured
	return secured.HandshakeContext(ctx)
}

func (c *Conn) explain(err error) *Error {
	remedy := portRemedy
	if alert, ok := errors.AsType[*net.OpError](err); ok && alert.Op == "remote error" {
		remedy = "the replica rejected the client certificate, so check that this cluster's CA issued it"
	} else if c.socket != nil && c.credentials == nil {
		remedy += ", and set Certs if the cluster uses TLS"
	}
	return Errorf(NotReached, CodeUnreachable, "%s: %v; %s", c.Address, err, remedy)
}

// await waits until the connection is established.
func (c *Conn) await(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return lateError(c.Address)
	case <-c.settled:
	}
	if c.failure != nil {
		return c.failure
	}
	return nil
}

// isUsable reports whether the connection is being established, or accepts new streams.
func (c *Conn) isUsable() bool {
	select {
	case <-c.settled:
		return c.failure == nil && c.socket.failure.Load() == nil && c.channel.GetState() == connectivity.Ready
	default:
		return true
	}
}
