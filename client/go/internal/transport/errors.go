package transport

import (
	"errors"
	"fmt"
	"io"
	"strconv"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"unum.invalid/unum.git/client/go/internal/wire"
)

const (
	clusterKey    = "unum-cluster"
	diagnosticKey = "unum-diagnostic-bin"
	pushbackKey   = "grpc-retry-pushback-ms"
)

// The codes of docs/reference/CODES.md that the transport assigns itself, and one for a cluster that it cannot reach.
const (
	CodeAuthenticationFailed = "authentication_failed"
	CodeInternal             = "internal"
	CodeInvalidRequest       = "invalid_request"
	CodeOtherCluster         = "other_cluster"
	CodeOverloaded           = "overloaded"
	CodePermissionDenied     = "permission_denied"
	CodeTimeout              = "timeout"
	CodeUnavailable          = "unavailable"
	CodeUnreachable          = "unreachable"
)

// Kind decides how a failed attempt is retried. All of the SDK's requests are safe to repeat.
type Kind int

const (
	// Final means that a retry would fail too.
	Final Kind = iota
	// NotReached means that no connection could be established.
	NotReached
	// Late means that the replica did not answer in time.
	Late
	// Interrupted means that the connection or the stream broke.
	Interrupted
	// Ended means that the replica ended the stream without an error.
	Ended
	// Busy means that the replica cannot serve the request now, and another may.
	Busy
	// Overloaded means that the replica asks for a delay, and that the others are probably overloaded too.
	Overloaded
	// OtherCluster means that the replica belongs to another cluster than the pinned one.
	OtherCluster
)

// Error is the failure of an attempt, or the most informative one of a call.
type Error struct {
	Kind       Kind
	Code       string
	Message    string
	RetryAfter time.Duration
}

func (e *Error) Error() string { return e.Message }

// Errorf returns an error without a delay.
func Errorf(kind Kind, code, format string, args ...any) *Error {
	return &Error{Kind: kind, Code: code, Message: fmt.Sprintf(format, args...)}
}

// AsError treats any foreign error as final.
func AsError(err error) *Error {
	if own, ok := errors.AsType[*Error](err); ok {
		return own
	}
	return Errorf(Final, CodeInternal, "%v", err)
}

func lateError(address string) *Error {
	const remedy = "it may be slow or have no quorum, so check the replicas with `unum doctor`"
	return Errorf(Late, CodeTimeout, "%s: no answer in time; %s", address, remedy)
}

// classify converts the error of a gRPC stream.
func classify(address string, err error, trailer metadata.MD) *Error {
	if errors.Is(err, io.EOF) {
		return Errorf(Ended, CodeUnavailable, "%s: the replica ended the stream", address)
	}

	result := status.Convert(err)
	message := result.Message()
	var failure *Error
	switch result.Code() {
	case codes.Unimplemented:
		const remedy = "use the --listen address (port 7400 by default) of a current replica"
		failure = Errorf(NotReached, CodeUnreachable, "%s does not serve this call; %s", address, remedy)
	case codes.InvalidArgument, codes.OutOfRange, codes.ResourceExhausted, codes.NotFound, codes.Aborted:
		failure = Errorf(Final, CodeInvalidRequest, "%s", message)
	case codes.PermissionDenied:
		failure = Errorf(Final, CodePermissionDenied, "%s", message)
	case codes.Unauthenticated:
		failure = Errorf(Final, CodeAuthenticationFailed, "%s", message)
	case codes.Unavailable, codes.FailedPrecondition, codes.DeadlineExceeded:
		failure = Errorf(Busy, CodeUnavailable, "%s: %s", address, message)
		if delayMs, err := strconv.ParseUint(first(trailer, pushbackKey), 10, 32); err == nil {
			failure.Kind = Overloaded
			failure.Code = CodeOverloaded
			failure.RetryAfter = time.Duration(delayMs) * time.Millisecond
		}
	default:
		failure = Errorf(Interrupted, CodeUnavailable, "%s: %s", address, message)
	}

	var diagnostic wire.Diagnostic
	if proto.Unmarshal([]byte(first(trailer, diagnosticKey)), &diagnostic) == nil && diagnostic.Code != "" {
		failure.Code = diagnostic.Code
	}
	return failure
}

func first(values metadata.MD, key string) string {
	if found := values[key]; len(found) > 0 {
		return found[0]
	}
	return ""
}
