//go:build !baseline

package main

import "unum.invalid/unum.git/client/go/unum"

// publish runs a node until wait returns.
func publish(endpoints []string, provider func() []session, wait func()) error {
	level := unum.NewSetting("log.level", "info").OneOf("debug", "info", "warn")
	config := unum.Config{Endpoints: endpoints, Type: "bench", ID: "cost"}
	node, err := unum.Start(config, unum.NewTable("bench_sessions", provider), level)
	if err != nil {
		return err
	}
	wait()
	return node.Close()
}
