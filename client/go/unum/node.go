package unum

import (
	"context"
	"errors"
	"hash/crc32"
	"reflect"
	"sync"
	"time"

	"unum.invalid/unum.git/client/go/internal/certs"
	"unum.invalid/unum.git/client/go/internal/transport"
	"unum.invalid/unum.git/client/go/internal/wire"
)

const (
	// The time for one request to the cluster, including failover. A shorter outage is not reported.
	requestTimeout = 5 * time.Second

	// How long Close waits for a provider or callback that is still running.
	programCallGrace = 100 * time.Millisecond
)

// Part is what a node publishes: a *Table, a *Histogram or a *Setting.
type Part interface {
	addTo(*Node) error
}

// Node pushes a program's tables and applies its settings in the background, until it is closed.
// It is safe for concurrent use.
type Node struct {
	config      Config
	description *wire.NodeDescription
	tables      []*tableSource
	settings    *settings

	pool *transport.Pool
	// The replica that takes the node's pushes and streams.
	cursor   *transport.Cursor
	status   statusBoard
	requests pushRequests

	// Ends when Close is called.
	ctx    context.Context
	cancel context.CancelFunc
	// The SDK's own goroutines, for which Close waits.
	tasks tasks
	// The calls that the node may have given up on, such as those of providers and callbacks.
	calls tasks

	close func() error
	// Why the last push or the release has failed.
	departure chan error
}

// Start checks the options and the parts, and starts a node. It needs neither the cluster nor DNS. If there are
// settings, it waits for the cluster's values for up to Config.SettingsWait.
//
// Its error has the code CodeInvalidRequest.
func Start(config Config, parts ...Part) (*Node, error) {
	node, err := newNode(config, parts)
	if err != nil {
		return nil, errorf(CodeInvalidRequest, "%v", err)
	}

	node.tasks.start(newRunner(node).run)
	node.tasks.start(node.keepDiscovering)

	ctx, cancel := context.WithTimeout(context.Background(), node.config.SettingsWait)
	defer cancel()
	node.WaitForSettings(ctx)
	return node, nil
}

func newNode(config Config, parts []Part) (*Node, error) {
	config, err := config.resolved()
	if err != nil {
		return nil, err
	}
	node := &Node{config: config, departure: make(chan error, 1)}
	node.status.log = config.Logger
	node.status.status = Status{SettingsOrigin: OriginDefaults, SettingErrors: map[string]error{}}
	node.requests.wake = newSignal()
	node.settings = newSettings(node)
	node.close = sync.OnceValue(node.closeOnce)

	for _, part := range parts {
		if part == nil || reflect.ValueOf(part).IsZero() {
			return nil, errors.New("a part is nil; pass the result of NewTable, NewHistogram or NewSetting")
		}
		if err := part.addTo(node); err != nil {
			return nil, err
		}
	}
	if err := checkTables(node.tables); err != nil {
		return nil, err
	}
	node.description = config.describe(node.settings.exist())
	if err := node.addNodeInfo(); err != nil {
		return nil, err
	}

	options := transport.Options{
		Endpoints: config.Endpoints,
		User:      config.User,
		Password:  config.Password,
		TTL:       config.ttl(),
	}
	if config.Certs != "" {
		if options.Certs, err = certs.Open(config.Certs, config.User == ""); err != nil {
			return nil, err
		}
	}
	if err := node.settings.prepare(); err != nil {
		return nil, err
	}

	// Nothing fails from here on. The hash spreads a fleet across the replicas.
	node.ctx, node.cancel = context.WithCancel(context.Background())
	node.pool = transport.NewPool(options)
	node.cursor = node.pool.NewCursor(crc32.ChecksumIEEE([]byte(config.Type + "/" + config.ID)))
	if options.Certs != nil {
		node.tasks.start(func() { node.keepReloading(options.Certs) })
	}
	if node.settings.file != nil {
		node.tasks.start(node.settings.keepSaving)
	}
	return node, nil
}

// PushNow calls the providers and pushes without waiting for the interval. It returns the revision from which queries
// see the rows. A stale or rejected table does not fail it. It makes one attempt, of about 5 seconds at most.
func (n *Node) PushNow(ctx context.Context) (revision uint64, err error) {
	return n.requests.add(true).wait(ctx)
}

// WaitForSettings waits until the settings have the cluster's values, or ctx ends, and returns their origin.
// It does not wait for the lease, which a crashed predecessor may still hold.
func (n *Node) WaitForSettings(ctx context.Context) SettingsOrigin {
	if n.settings.exist() {
		select {
		case <-n.settings.received:
		case <-ctx.Done():
		case <-n.ctx.Done():
		}
	}
	return n.Status().SettingsOrigin
}

// Status returns the outcome of the latest push, and the node's current problems.
func (n *Node) Status() Status {
	status := n.status.get()
	if n.ctx.Err() != nil {
		status.Err = closedError()
	}
	return status
}

// Close stops the node and its followers, and releases the lease. A node with counters first pushes once more.
// It blocks for at most Config.CloseTimeout. No goroutine remains, except in a provider or callback that hangs.
//
// An error means that the last counts are lost, or that the lease ends only after the TTL. Later calls return the same.
func (n *Node) Close() error {
	return n.close()
}

func (n *Node) closeOnce() error {
	ctx, cancel := context.WithTimeout(context.Background(), n.config.CloseTimeout)
	defer cancel()
	n.cancel()
	n.requests.close()
	n.tasks.wait(ctx)
	n.cursor.Close()
	n.pool.Close()

	grace, cancel := context.WithTimeout(ctx, programCallGrace)
	defer cancel()
	n.calls.wait(grace)

	select {
	case err := <-n.departure:
		return err
	default:
		return errorf(CodeTimeout, "the node has not stopped within %s; its lease ends after the TTL", n.config.CloseTimeout)
	}
}
