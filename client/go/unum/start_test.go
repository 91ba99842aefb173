package unum_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"unum.invalid/unum.git/client/go/internal/testcluster"
	"unum.invalid/unum.git/client/go/unum"
)

func tableOf[R any]() *unum.Table {
	return unum.NewTable("queues", func() []R { return nil })
}

func TestStartReportsEachInvalidPart(t *testing.T) {
	defer goleak.VerifyNone(t)
	var manyTables []unum.Part
	for number := range 63 {
		manyTables = append(manyTables, unum.NewTable(fmt.Sprint("t", number), oneQueue))
	}
	type misspelled struct {
		Depth int `unum:",countr"`
	}
	type twice struct {
		Depth int
		Size  int `unum:"depth"`
	}

	for want, parts := range map[string][]unum.Part{
		"a part is nil":                    {(*unum.Table)(nil)},
		`invalid table name ""`:            {&unum.Table{}},
		"the provider is nil":              {unum.NewTable[queue]("queues", nil)},
		"name of a built-in table":         {unum.NewTable("transactions", oneQueue)},
		`invalid table name "Queues"`:      {unum.NewTable("Queues", oneQueue)},
		"queues is registered twice":       {tableOf[queue](), tableOf[queue]()},
		"63 tables; the limit is 62":       manyTables,
		"int is not a struct":              {tableOf[int]()},
		"has 0 exported fields":            {tableOf[struct{ depth int }]()},
		"no column type can hold a chan":   {tableOf[struct{ Done chan bool }]()},
		"atomic.Int64 has no exported":     {tableOf[struct{ Calls atomic.Int64 }]()},
		"node_id is reserved":              {tableOf[struct{ NodeID string }]()},
		"are the column depth":             {tableOf[twice]()},
		`unknown option "countr"`:          {tableOf[misspelled]()},
		"have no column size":              {tableOf[queue]().Key("size")},
		"is a counter, but not a number":   {tableOf[queue]().Counters("name")},
		"depth appears twice":              {tableOf[queue]().Key("depth").Counters("depth")},
		"need the role requests":           {tableOf[queue]().Roles("", "depth", "")},
		"depth has two roles":              {tableOf[queue]().Roles("depth", "depth", "")},
		"partial, but has no counters":     {tableOf[queue]().Partial()},
		"already has a column le":          {unum.NewHistogram("latency", []string{"le"})},
		"strictly ascending":               {unum.NewHistogram("latency", nil, 1, math.Inf(1))},
		`"log level" is not a valid key`:   {unum.NewSetting("log level", true)},
		"setting a is registered twice":    {unum.NewSetting("a", 1), unum.NewSetting("a", 2)},
		"use a finite number":              {unum.NewSetting("a", math.NaN())},
		"use a duration":                   {unum.NewSetting("a", -time.Second)},
		"at most 4096 bytes":               {unum.NewSetting("a", strings.Repeat("x", 5000))},
		"default is not among the choices": {unum.NewSetting("a", "x").OneOf("y")},
		`the choice "y,z" is invalid`:      {unum.NewSetting("a", "x").OneOf("x", "y,z")},
	} {
		_, err := unum.Start(configOf(t, testcluster.FreeAddresses(t, 1)...), parts...)
		expectError(t, err, unum.CodeInvalidRequest, want)
	}
}

func TestStartReportsEachInvalidOption(t *testing.T) {
	defer goleak.VerifyNone(t)
	for want, change := range map[string]func(*unum.Config){
		"no endpoints":                 func(c *unum.Config) { c.Endpoints = nil },
		`invalid endpoint "localhost"`: func(c *unum.Config) { c.Endpoints = []string{"localhost"} },
		`invalid node type "Web"`:      func(c *unum.Config) { c.Type = "Web" },
		`invalid node ID ""`:           func(c *unum.Config) { c.ID = "" },
		"interval 5ns is out of range": func(c *unum.Config) { c.Interval = 5 },
		"close timeout -1s":            func(c *unum.Config) { c.CloseTimeout = -time.Second },
		`label "zone" is invalid`:      func(c *unum.Config) { c.Labels = map[string]string{"zone": "\xff"} },
		"requires TLS":                 func(c *unum.Config) { c.User, c.Password = "ann", "hush" },
		"replicas-authority.pem: no":   func(c *unum.Config) { c.Certs = t.TempDir() },
	} {
		config := configOf(t, testcluster.FreeAddresses(t, 1)...)
		change(&config)
		_, err := unum.Start(config)
		expectError(t, err, unum.CodeInvalidRequest, want)
	}
}

func TestCloseInterruptsEveryCallToASilentReplica(t *testing.T) {
	// It accepts connections, and never answers.
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	defer silent.Close()
	config := configOf(t, silent.Addr().String())
	config.SettingsWait = -1
	node := start(t, config, unum.NewSetting("level", 1))

	failures := make(chan error)
	wait := func(_ any, err error) { failures <- err }
	follower := unum.Follow[queue](t.Context(), node, "SELECT 1")
	go func() { wait(node.PushNow(limited(t))) }()
	go func() { wait(unum.Query[queue](limited(t), node, "SELECT 1")) }()
	go func() { wait(follower.WaitForResult(limited(t))) }()

	check(t, node.Close())
	for range 3 {
		expectError(t, <-failures, unum.CodeClosed, "")
	}
	expectError(t, node.Status().Err, unum.CodeClosed, "")
	expectError(t, unum.Follow[queue](t.Context(), node, "SELECT 1").Err(), unum.CodeClosed, "")
}

func TestExpiredContextKeepsItsErrorAndNamesTheObstacle(t *testing.T) {
	address := testcluster.FreeAddresses(t, 1)[0]
	node := start(t, configOf(t, address))
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()

	_, err := unum.Query[queue](ctx, node, "SELECT 1")
	expectError(t, err, unum.CodeUnreachable, address)
	if !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("%v is not the context's error", err)
	}
}
