package resolver

import (
	"context"
	"sync/atomic"
	"time"

	"unum.invalid/unum.git/client/go/unum"
)

// It includes the clients that are stale, because they may still be sending.
const routesQuery = "SELECT node_id FROM last_known.routes WHERE address = ?"

type check struct {
	Address   string
	IsPassing bool
}

// Backend announces a server's address.
type Backend struct {
	node        *unum.Node
	address     string
	isWithdrawn atomic.Bool
}

// Announce publishes an address that already accepts connections.
func Announce(config unum.Config, address string) (backend *Backend, err error) {
	backend = &Backend{address: address}
	checks := unum.NewTable("checks", func() []check { return []check{{address, !backend.isWithdrawn.Load()}} })
	if backend.node, err = unum.Start(config, checks); err != nil {
		return nil, err
	}
	return backend, nil
}

// Withdraw waits until no client uses the address, or until ctx ends. Afterwards, stop the server gracefully.
func (b *Backend) Withdraw(ctx context.Context) error {
	b.isWithdrawn.Store(true)
	revision, err := b.node.PushNow(ctx)
	for err != nil && ctx.Err() == nil {
		time.Sleep(retryPause)
		revision, err = b.node.PushNow(ctx)
	}
	if err != nil {
		return err
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	_, err = unum.Follow[struct{}](ctx, b.node, routesQuery, b.address).WaitUntilEmpty(ctx, revision)
	return err
}

// Close stops the backend's node.
func (b *Backend) Close() error {
	return b.node.Close()
}
