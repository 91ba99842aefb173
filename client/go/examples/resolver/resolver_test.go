package resolver

import (
	"context"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"

	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	health "google.golang.org/grpc/health/grpc_health_v1"

	"unum.invalid/unum.git/client/go/internal/testcluster"
	"unum.invalid/unum.git/client/go/unum"
)

const (
	backendCount = 2
	callerCount  = 2

	// A new backend has served this many calls before the deploy goes on.
	callsMin = 50
)

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m)
}

type server struct {
	health.UnimplementedHealthServer
	grpc    *grpc.Server
	backend *Backend
	calls   atomic.Int64
}

func (s *server) Check(context.Context, *health.HealthCheckRequest) (*health.HealthCheckResponse, error) {
	s.calls.Add(1)
	return &health.HealthCheckResponse{}, nil
}

func startServer(t *testing.T, cluster *testcluster.Cluster, id string) *server {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := &server{grpc: grpc.NewServer()}
	health.RegisterHealthServer(s.grpc, s)
	go s.grpc.Serve(listener)
	t.Cleanup(s.grpc.Stop)

	config := unum.Config{Endpoints: cluster.Endpoints, Type: "api", ID: id, RemoveOnClose: true}
	if s.backend, err = Announce(config, listener.Addr().String()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.backend.Close(); err != nil {
			t.Error(err)
		}
	})
	return s
}

func (s *server) awaitCalls(t *testing.T) {
	t.Helper()
	testcluster.Until(t, func() error {
		if calls := s.calls.Load(); calls < callsMin {
			return fmt.Errorf("the backend has had %d calls", calls)
		}
		return nil
	})
}

// retire fails if the client still sends to the backend after its withdrawal. A graceful stop would hide that.
func (s *server) retire(t *testing.T, successor *server) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testcluster.WaitTimeout)
	defer cancel()
	if err := s.backend.Withdraw(ctx); err != nil {
		t.Fatal(err)
	}

	before := s.calls.Load()
	successor.calls.Store(0)
	successor.awaitCalls(t)
	if late := s.calls.Load() - before; late > callerCount {
		t.Errorf("a backend had %d calls after its withdrawal, of which only %d can have been under way", late, callerCount)
	}

	s.grpc.GracefulStop()
	if err := s.backend.Close(); err != nil {
		t.Fatal(err)
	}
}

// callUntilCleanup calls without retries, and without waiting for a backend to become ready.
func callUntilCleanup(t *testing.T, cluster *testcluster.Cluster) {
	config := unum.Config{Endpoints: cluster.Endpoints, Type: "client", ID: "client_1", RemoveOnClose: true}
	conn, err := grpc.NewClient("unum:///api",
		grpc.WithResolvers(Builder{config}),
		grpc.WithDefaultServiceConfig(`{"loadBalancingConfig": [{"round_robin": {}}]}`),
		grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}

	var callers sync.WaitGroup
	for range callerCount {
		callers.Go(func() {
			for t.Context().Err() == nil {
				_, err := health.NewHealthClient(conn).Check(t.Context(), &health.HealthCheckRequest{})
				if err != nil && t.Context().Err() == nil {
					t.Errorf("a call failed: %v", err)
					return
				}
			}
		})
	}
	t.Cleanup(func() {
		callers.Wait()
		if err := conn.Close(); err != nil {
			t.Error(err)
		}
	})
}

func TestNoCallFailsThroughRollingDeploysAndALeaderKill(t *testing.T) {
	cluster := testcluster.Start(t, 3)
	var servers []*server
	for number := range backendCount {
		servers = append(servers, startServer(t, cluster, fmt.Sprintf("v1_%d", number)))
	}
	cluster.Await("SELECT COUNT(*) FROM cluster_checks", fmt.Sprint(backendCount))
	callUntilCleanup(t, cluster)

	for _, version := range []string{"v2", "v3"} {
		for number, old := range servers {
			old.awaitCalls(t)
			servers[number] = startServer(t, cluster, fmt.Sprintf("%s_%d", version, number))
			servers[number].awaitCalls(t)
			// The withdrawal runs into the election.
			if version == "v2" && number == backendCount-1 {
				cluster.KillLeader()
			}
			old.retire(t, servers[number])
		}
	}
	cluster.Expect("SELECT id FROM nodes WHERE node_type = 'api' ORDER BY id", "v3_0", "v3_1")
}
