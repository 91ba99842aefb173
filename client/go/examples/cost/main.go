// The program that `chaos-tests/bench/run node` measures. That benchmark describes its arguments and its input.
//
// Go loads its packages before main. With the build tag baseline, the program lacks the SDK, so that the benchmark can
// count that memory too.
package main

import (
	"bufio"
	"fmt"
	"log"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
)

type session struct {
	ID       uint64 `unum:",key"`
	Client   string
	Requests uint64 `unum:",counter"`
	LatencyS float64
	IsActive bool
	OpenedAt time.Time
}

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: cost ENDPOINTS ROWS")
	}
	count, err := strconv.ParseUint(os.Args[2], 10, 32)
	if err != nil {
		log.Fatal(err)
	}
	var sessions []session
	for id := range count {
		client := fmt.Sprintf("client-%06d.example.com", id)
		sessions = append(sessions, session{ID: id, Client: client, IsActive: true, OpenedAt: time.Now()})
	}
	input := bufio.NewScanner(os.Stdin)
	fmt.Println("ready")
	input.Scan()

	// Every row changes between pushes.
	provider := func() []session {
		for at := range sessions {
			session := &sessions[at]
			session.Requests += 1 + session.ID%7
			session.LatencyS = float64(session.Requests*7919%1000) / 1e4
		}
		return slices.Clone(sessions)
	}
	if err := publish(strings.Split(os.Args[1], ","), provider, func() { input.Scan() }); err != nil {
		log.Fatal(err)
	}
}
