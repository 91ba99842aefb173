package unum

import (
	"context"
	"errors"
	"fmt"

	"unum.invalid/unum.git/client/go/internal/transport"
)

// Code is the kind of an error or a warning. docs/reference/CODES.md lists those of the cluster, and releases can add
// more.
type Code string

// The codes that the SDK assigns itself.
const (
	// CodeUnreachable means that no replica accepted a connection.
	CodeUnreachable Code = transport.CodeUnreachable
	// CodeUnavailable means that no replica could serve the request, for example without a quorum.
	CodeUnavailable Code = transport.CodeUnavailable
	// CodeOverloaded means that the cluster has asked for a pause.
	CodeOverloaded Code = transport.CodeOverloaded
	// CodeTimeout means that no answer came in time, or that the caller's context has ended.
	CodeTimeout Code = transport.CodeTimeout
	// CodeAuthenticationFailed means that the credentials are missing, wrong or expired.
	CodeAuthenticationFailed Code = transport.CodeAuthenticationFailed
	// CodePermissionDenied means that the user lacks a privilege.
	CodePermissionDenied Code = transport.CodePermissionDenied
	// CodeInvalidRequest means that an option, a declaration, a push or a query is invalid.
	CodeInvalidRequest Code = transport.CodeInvalidRequest
	// CodeOtherCluster means that the endpoints serve another cluster than before, as after a restore.
	CodeOtherCluster Code = transport.CodeOtherCluster
	// CodeInternal means that a replica has violated the protocol.
	CodeInternal Code = transport.CodeInternal
	// CodeLeaseHeld means that another publisher has the node's name.
	CodeLeaseHeld Code = "lease_held"
	// CodeRowMismatch means that a result does not fit the row type.
	CodeRowMismatch Code = "row_mismatch"
	// CodeClosed means that the node or the follower has ended.
	CodeClosed Code = "closed"
)

// Error is the type of every error that this package's functions return. Branch on its code, not on its message.
type Error struct {
	Code    Code
	Message string

	cause error
}

func (e *Error) Error() string { return e.Message }

// Unwrap returns the error of the caller's context, if that has ended the call.
func (e *Error) Unwrap() error { return e.cause }

// IsOutage reports whether the cluster cannot be reached or cannot answer for now.
func (e *Error) IsOutage() bool {
	return e.Code == CodeUnreachable || e.Code == CodeUnavailable || e.Code == CodeOverloaded || e.Code == CodeTimeout
}

func errorf(code Code, format string, args ...any) *Error {
	return &Error{Code: code, Message: fmt.Sprintf(format, args...)}
}

func closedError() *Error {
	return errorf(CodeClosed, "the node is closed")
}

// asError converts a non-nil error of the transport.
func asError(err error) *Error {
	if own, ok := errors.AsType[*Error](err); ok {
		return own
	}
	failure := transport.AsError(err)
	return &Error{Code: Code(failure.Code), Message: failure.Message}
}

// interrupted is the error of a call whose context has ended. It has the code of the obstacle, if one is known.
func interrupted(ctx context.Context, obstacle error) *Error {
	result := errorf(CodeTimeout, "%v", ctx.Err())
	if obstacle != nil {
		result = errorf(asError(obstacle).Code, "%v: %v", ctx.Err(), obstacle)
	}
	result.cause = ctx.Err()
	return result
}

func hasCode(err error, code Code) bool {
	return err != nil && asError(err).Code == code
}

func isOutage(err error) bool {
	return err != nil && asError(err).IsOutage()
}

// guard calls the program's code, and turns its panic into an error.
func guard(what string, call func() error) (err error) {
	defer func() {
		if value := recover(); value != nil {
			err = fmt.Errorf("the %s panicked: %v", what, value)
		}
	}()
	if err := call(); err != nil {
		// The error's own method is the program's code too.
		return &programError{message: err.Error(), cause: err}
	}
	return nil
}

type programError struct {
	message string
	cause   error
}

func (e *programError) Error() string { return e.message }
func (e *programError) Unwrap() error { return e.cause }
