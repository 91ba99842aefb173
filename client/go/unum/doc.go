// Package unum publishes a program's in-memory tables to a Unum cluster, applies the cluster's settings to it, and
// follows queries. docs/reference/GO.md in Unum's repository is the manual.
//
//	level := unum.NewSetting("log.level", "info").OneOf("debug", "info", "warn")
//	config := unum.Config{Endpoints: []string{"127.0.0.1:7400"}, Type: "web", ID: "web_1"}
//	node, err := unum.Start(config, unum.NewTable("queues", listQueues), level)
//	if err != nil {
//		return err
//	}
//	defer node.Close()
//
// A node calls providers, validators and callbacks on its own goroutines, and recovers their panics.
package unum
