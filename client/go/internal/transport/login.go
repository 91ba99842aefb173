package transport

import (
	"context"
	"sync/atomic"
	"time"

	"unum.invalid/unum.git/client/go/internal/wire"
)

// login exchanges a password for session tokens.
type login struct {
	user, password string
	token          atomic.Pointer[token]
}

type token struct {
	header  string
	renewAt time.Time
}

func newLogin(user, password string) *login {
	return &login{user: user, password: password}
}

// authorize returns a valid token, and logs in first if necessary.
func (l *login) authorize(ctx context.Context, attempt *Attempt) (*token, error) {
	if known := l.token.Load(); known != nil && time.Now().Before(known.renewAt) {
		return known, nil
	}

	request := &wire.LogInRequest{User: l.user, Password: l.password}
	var reply wire.LogInReply
	if err := attempt.Call(ctx, wire.MethodLogIn, request, &reply); err != nil {
		return nil, err
	}
	lifetime := time.Duration(reply.ValidMs) * time.Millisecond
	fresh := &token{header: "Bearer " + reply.Token, renewAt: time.Now().Add(lifetime / 3 * 2)}
	l.token.Store(fresh)
	return fresh, nil
}

// forget discards a rejected token, unless another call has already replaced it.
func (l *login) forget(rejected *token) {
	l.token.CompareAndSwap(rejected, nil)
}
