package unum_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"unum.invalid/unum.git/client/go/internal/testcluster"
	"unum.invalid/unum.git/client/go/unum"
)

// The rules that all SDKs share are tested in chaos-tests/scenarios. These tests cover what only Go has.

type queue struct {
	Name  string
	Depth int
}

func oneQueue() []queue {
	return []queue{{"mail", 12}}
}

func configOf(t *testing.T, endpoints ...string) unum.Config {
	t.Setenv("UNUM_STATE_DIR", "")
	t.Setenv("STATE_DIRECTORY", "")
	logger := slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelDebug}))
	return unum.Config{Endpoints: endpoints, Type: "web", ID: "web_1", Logger: logger}
}

// start closes the node when the test ends, and then checks that it has left no goroutine.
func start(t *testing.T, config unum.Config, parts ...unum.Part) *unum.Node {
	t.Helper()
	before := goleak.IgnoreCurrent()
	node, err := unum.Start(config, parts...)
	check(t, err)
	t.Cleanup(func() {
		// The tests that care about this error have checked it.
		_ = node.Close()
		goleak.VerifyNone(t, before)
	})
	return node
}

func push(t *testing.T, node *unum.Node) uint64 {
	t.Helper()
	revision, err := node.PushNow(limited(t))
	check(t, err)
	return revision
}

func limited(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), testcluster.WaitTimeout)
	t.Cleanup(cancel)
	return ctx
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func expectError(t *testing.T, err error, code unum.Code, text string) {
	t.Helper()
	if own, ok := errors.AsType[*unum.Error](err); !ok || own.Code != code || !strings.Contains(own.Message, text) {
		t.Errorf("got %#v, want the code %s and the text %q", err, code, text)
	}
}

func expectText(t *testing.T, value any, text string) {
	t.Helper()
	if !strings.Contains(fmt.Sprint(value), text) {
		t.Errorf("got %q, want the text %q", fmt.Sprint(value), text)
	}
}
