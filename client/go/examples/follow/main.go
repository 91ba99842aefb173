// Prints the healthy backends of the service api whenever they change. docs/FOLLOW.md quotes it.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"unum.invalid/unum.git/client/go/unum"
)

type Backend struct{ Address string }

const query = `SELECT address FROM cluster_checks
	WHERE node_type = ? AND is_passing AND status = 'up' ORDER BY address`

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	endpoints := strings.Split(os.Getenv("UNUM_ENDPOINTS"), ",")
	node, err := unum.Start(unum.Config{Endpoints: endpoints, Type: "client", ID: "client_1", RemoveOnClose: true})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()

	backends := unum.Follow[Backend](ctx, node, query, "api")
	result, err := backends.WaitForResult(ctx)
	for err == nil {
		fmt.Println(result.Rows)
		result, err = backends.WaitForChange(ctx, result)
	}
}
