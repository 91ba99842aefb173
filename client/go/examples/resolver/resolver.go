// Package resolver lets a grpc-go client find its backends in Unum, so that a rolling deploy fails no call.
//
// A backend publishes its address as the table checks. A client follows the passing backends, and publishes those that
// it uses as the table routes. A backend withdraws, and stops once no client lists it.
package resolver

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/resolver"

	"unum.invalid/unum.git/client/go/unum"
)

const (
	backendsQuery = `SELECT address FROM cluster_checks
		WHERE node_type = ? AND is_passing AND status = 'up' ORDER BY address`

	adoptTimeout = 10 * time.Second
	retryPause   = 200 * time.Millisecond
)

type route struct {
	Address string
}

// Builder resolves the target unum:///TYPE for one grpc.ClientConn. Pass it to grpc.WithResolvers.
type Builder struct {
	// Config is that of the client's own node.
	Config unum.Config
}

// Scheme implements resolver.Builder.
func (Builder) Scheme() string { return "unum" }

// Build implements resolver.Builder.
func (b Builder) Build(target resolver.Target, conn resolver.ClientConn, _ resolver.BuildOptions) (resolver.Resolver, error) {
	r := &unumResolver{conn: conn}
	r.listed.Store(&[]route{})
	node, err := unum.Start(b.Config, unum.NewTable("routes", func() []route { return *r.listed.Load() }))
	if err != nil {
		return nil, err
	}

	ctx, cancel := context.WithCancel(context.Background())
	r.node, r.cancel = node, cancel
	r.backends = unum.Follow[route](ctx, node, backendsQuery, target.Endpoint())
	r.running.Go(func() { r.run(ctx) })
	return r, nil
}

type unumResolver struct {
	conn     resolver.ClientConn
	node     *unum.Node
	backends *unum.Follower[route]
	cancel   context.CancelFunc
	running  sync.WaitGroup

	// The backends that gRPC has. The table routes lists them, and those that it is about to get.
	inUse  []route
	listed atomic.Pointer[[]route]
}

// ResolveNow does nothing, because the follower gets each change by itself.
func (*unumResolver) ResolveNow(resolver.ResolveNowOptions) {}

func (r *unumResolver) Close() {
	r.cancel()
	r.running.Wait()
	if err := r.node.Close(); err != nil {
		slog.Warn("backends will wait for this client's TTL", "error", err)
	}
}

// run keeps the last backends while Unum is unreachable.
func (r *unumResolver) run(ctx context.Context) {
	var adopted *unum.Result[route]
	for ctx.Err() == nil {
		// Only the end of ctx fails this wait.
		result, err := r.backends.WaitForChange(ctx, adopted)
		if err != nil {
			return
		}

		if err := r.adopt(ctx, result.Rows); err == nil {
			adopted = result
		} else if ctx.Err() == nil {
			slog.Warn("cannot change the backends yet", "error", err)
			// The rows may be the same, but the routes are not yet published.
			adopted = nil
			time.Sleep(retryPause)
		}
	}
}

// adopt lists the backends, and then uses those that have not withdrawn meanwhile. The others may have stopped without
// seeing this client. docs/design/routing.md explains the order.
func (r *unumResolver) adopt(ctx context.Context, wanted []route) error {
	ctx, cancel := context.WithTimeout(ctx, adoptTimeout)
	defer cancel()
	revision, err := r.list(ctx, slices.Concat(r.inUse, wanted))
	if err != nil {
		return err
	}
	later, err := r.backends.WaitForRevision(ctx, revision)
	if err != nil {
		return err
	}

	var usable []route
	var state resolver.State
	for _, backend := range wanted {
		if slices.Contains(later.Rows, backend) {
			usable = append(usable, backend)
			endpoint := resolver.Endpoint{Addresses: []resolver.Address{{Addr: backend.Address}}}
			state.Endpoints = append(state.Endpoints, endpoint)
		}
	}
	// All backends were replaced meanwhile. The old ones wait until the next round has adopted their successors.
	if len(usable) == 0 && len(later.Rows) > 0 {
		return nil
	}

	// gRPC reports an empty list as an error, and fails the calls until there is a backend.
	if err := r.conn.UpdateState(state); err != nil {
		slog.Warn("no backend is usable", "error", err)
	}
	r.inUse = usable
	_, err = r.list(ctx, usable)
	return err
}

func (r *unumResolver) list(ctx context.Context, routes []route) (revision uint64, err error) {
	r.listed.Store(&routes)
	return r.node.PushNow(ctx)
}
