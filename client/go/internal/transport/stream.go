package transport

import (
	"context"
	"errors"
	"io"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"unum.invalid/unum.git/client/go/internal/wire"
)

// Attempt is one try at one replica.
type Attempt struct {
	Conn *Conn
	// When the replica must have begun to answer.
	Deadline time.Time
	// The deadline of the whole call, which is available once the replica has begun to answer.
	CallDeadline time.Time

	pinned string
	// The cluster of the latest response.
	seen string
}

// Attempt prepares a single try, for a caller that fails over by its own rules.
func (c *Cursor) Attempt(conn *Conn, timeout time.Duration) *Attempt {
	deadline := time.Now().Add(timeout)
	return &Attempt{Conn: conn, Deadline: deadline, CallDeadline: deadline, pinned: c.Cluster()}
}

// LocalAddress connects, and returns the address of the socket.
func (a *Attempt) LocalAddress(ctx context.Context) (string, error) {
	ctx, cancel := context.WithDeadline(ctx, a.Deadline)
	defer cancel()
	if err := a.Conn.await(ctx); err != nil {
		return "", err
	}
	return a.Conn.socket.LocalAddr().String(), nil
}

// Call sends one request and receives its only reply.
func (a *Attempt) Call(ctx context.Context, method string, request, reply proto.Message) error {
	stream, err := a.open(ctx, &grpc.StreamDesc{}, method, request)
	if err != nil {
		return err
	}
	defer stream.Close()
	return stream.Receive(reply, a.Deadline)
}

// Open sends one request, and returns once the replica has begun to answer. The stream lasts until ctx ends, and the
// caller must close it.
func (a *Attempt) Open(ctx context.Context, method string, request proto.Message) (*Stream, error) {
	return a.open(ctx, &grpc.StreamDesc{ServerStreams: true}, method, request)
}

func (a *Attempt) open(ctx context.Context, kind *grpc.StreamDesc, method string, request proto.Message) (*Stream, error) {
	stream := &Stream{Conn: a.Conn, pinned: a.pinned}
	a.Conn.pool.retain(a.Conn)
	stream.ctx, stream.cancel = context.WithCancel(ctx)

	// A deadline on the context would also end a stream that has opened in time.
	timer := time.AfterFunc(time.Until(a.Deadline), stream.cancel)
	err := stream.start(a, kind, method, request)
	if !timer.Stop() && err == nil {
		err = lateError(a.Conn.Address)
	}
	if err != nil {
		stream.Close()
		return nil, err
	}
	return stream, nil
}

// Stream has the replies to one request. It keeps its connection open. Only Close may be called concurrently.
type Stream struct {
	Conn *Conn

	ctx     context.Context
	cancel  context.CancelFunc
	closing sync.Once
	replies grpc.ClientStream
	pinned  string
	token   *token
}

func (s *Stream) start(attempt *Attempt, kind *grpc.StreamDesc, method string, request proto.Message) (err error) {
	if err := s.Conn.await(s.ctx); err != nil {
		return err
	}

	// These replace any metadata that the caller's context has for its own services.
	headers := metadata.MD{}
	if s.pinned != "" {
		headers.Set(clusterKey, s.pinned)
	}
	if login := s.Conn.pool.login; login != nil && method != wire.MethodLogIn {
		if s.token, err = login.authorize(s.ctx, attempt); err != nil {
			return err
		}
		headers.Set("authorization", s.token.header)
	}

	s.replies, err = s.Conn.channel.NewStream(metadata.NewOutgoingContext(s.ctx, headers), kind, method)
	if err != nil {
		return s.explain(err, nil)
	}
	// After io.EOF, receiving returns the cause.
	if err := s.replies.SendMsg(request); err != nil && !errors.Is(err, io.EOF) {
		return s.explain(err, nil)
	}

	// A stream without a header has failed.
	header, err := s.replies.Header()
	if err == nil && header == nil {
		err = s.replies.RecvMsg(&wire.StatusRequest{})
	}
	if err != nil {
		return s.explain(err, s.replies.Trailer())
	}
	attempt.seen = first(header, clusterKey)
	return s.checkCluster(attempt.seen)
}

// Receive reads the next reply. A zero deadline means none. After an error, the stream is unusable.
func (s *Stream) Receive(reply proto.Message, deadline time.Time) error {
	if !deadline.IsZero() {
		defer time.AfterFunc(time.Until(deadline), s.cancel).Stop()
	}
	if err := s.replies.RecvMsg(reply); err != nil {
		return s.explain(err, s.replies.Trailer())
	}
	return nil
}

// Close ends the stream, and interrupts Receive.
func (s *Stream) Close() {
	s.cancel()
	s.closing.Do(s.Conn.Release)
}

func (s *Stream) checkCluster(seen string) error {
	// A replica has no cluster ID before bootstrap.
	if s.pinned == "" || seen == "" || seen == s.pinned {
		return nil
	}
	const format = "%s belongs to cluster %s instead of %s, as after a restore"
	return Errorf(OtherCluster, CodeOtherCluster, format, s.Conn.Address, seen, s.pinned)
}

func (s *Stream) explain(err error, trailer metadata.MD) error {
	if s.ctx.Err() != nil {
		return lateError(s.Conn.Address)
	}
	if err := s.checkCluster(first(trailer, clusterKey)); err != nil {
		return err
	}

	failure := classify(s.Conn.Address, err, trailer)
	if failure.Kind == Busy && s.Conn.socket.failure.Load() != nil {
		failure.Kind = Interrupted
	}

	pool := s.Conn.pool
	isUnauthenticated := failure.Code == CodeAuthenticationFailed
	if isUnauthenticated && s.token != nil {
		// The token has expired. The retry logs in again.
		pool.login.forget(s.token)
		failure.Kind = Interrupted
	}
	if (isUnauthenticated || failure.Code == CodePermissionDenied) && s.Conn.credentials != pool.credentials() {
		// Only a new connection presents the new certificate.
		pool.retire(s.Conn)
	}
	return failure
}
