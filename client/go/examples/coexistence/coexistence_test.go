// Package coexistence tests the SDK in a program that has its own gRPC server, protobuf types and Prometheus client.
package coexistence

import (
	"context"
	"fmt"
	"net"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/encoding"
	health "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"

	"unum.invalid/unum.git/client/go/internal/testcluster"
	"unum.invalid/unum.git/client/go/unum"
)

// ownCodec replaces gRPC's global codec, as programs with gogoproto or vtprotobuf do. It knows only the program's types.
type ownCodec struct {
	encoding.CodecV2
}

func (c ownCodec) Marshal(message any) (mem.BufferSlice, error) {
	if !strings.HasPrefix(string(proto.MessageName(message.(proto.Message))), "grpc.health.") {
		return nil, fmt.Errorf("%T is not one of the program's types", message)
	}
	return c.CodecV2.Marshal(message)
}

func TestMain(m *testing.M) {
	encoding.RegisterCodecV2(ownCodec{encoding.GetCodecV2("proto")})
	goleak.VerifyTestMain(m)
}

var checks = promauto.NewCounter(prometheus.CounterOpts{Name: "checks_total"})

type server struct {
	health.UnimplementedHealthServer
	node    *unum.Node
	latency *unum.Histogram
}

// Check queries with the context of an incoming call, and forwards its metadata as a proxy would.
func (s *server) Check(ctx context.Context, _ *health.HealthCheckRequest) (*health.HealthCheckResponse, error) {
	started := time.Now()
	checks.Inc()
	incoming, _ := metadata.FromIncomingContext(ctx)
	_, err := unum.Query[struct{}](metadata.NewOutgoingContext(ctx, incoming), s.node, "SELECT 1")
	s.latency.Observe(time.Since(started).Seconds())
	return &health.HealthCheckResponse{Status: health.HealthCheckResponse_SERVING}, err
}

func TestNodeWorksBesideAGRPCServerAndPrometheus(t *testing.T) {
	cluster := testcluster.Start(t, 1)
	own := &server{latency: unum.NewHistogram("latency", nil)}
	// A generated message is a row, and its internal fields are no columns.
	requests := unum.NewTable("watched", func() []*health.HealthCheckRequest {
		return []*health.HealthCheckRequest{{Service: "billing"}}
	})
	node, err := unum.Start(unum.Config{Endpoints: cluster.Endpoints, Type: "api", ID: "api_1"}, requests, own.latency)
	check(t, err)
	defer func() { check(t, node.Close()) }()
	own.node = node

	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	grpcServer := grpc.NewServer()
	health.RegisterHealthServer(grpcServer, own)
	go grpcServer.Serve(listener)
	defer grpcServer.Stop()

	// The replica would reject this cluster ID if it were sent along.
	conn, err := grpc.NewClient(listener.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	check(t, err)
	defer conn.Close()
	ctx := metadata.AppendToOutgoingContext(t.Context(), "unum-cluster", "0000000000000001")
	_, err = health.NewHealthClient(conn).Check(ctx, &health.HealthCheckRequest{})
	check(t, err)

	_, err = node.PushNow(t.Context())
	check(t, err)
	cluster.Expect("SELECT service FROM cluster_watched", "billing")
	cluster.Expect("SELECT MAX(count) FROM cluster_latency", "1")

	page := httptest.NewRecorder()
	promhttp.Handler().ServeHTTP(page, httptest.NewRequest("GET", "/metrics", nil))
	if text := page.Body.String(); !strings.Contains(text, "\nchecks_total 1\n") || strings.Contains(text, "unum") {
		t.Errorf("the program's metrics are:\n%s", text)
	}
}

// Generated code registers its file in the same way, and panics at a conflict.
func TestProgramCanRegisterItsOwnCopyOfUnumsProtoFiles(t *testing.T) {
	file, err := protodesc.NewFile(&descriptorpb.FileDescriptorProto{
		Name:        new("unum/v1/data.proto"),
		Package:     new("unum.v1"),
		MessageType: []*descriptorpb.DescriptorProto{{Name: new("NodeKey")}, {Name: new("Push")}},
	}, protoregistry.GlobalFiles)
	check(t, err)
	check(t, protoregistry.GlobalFiles.RegisterFile(file))
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
