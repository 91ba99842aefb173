// A web service that publishes a table and takes a setting.
//
// usage: web LISTEN_ADDRESS ENDPOINT...
package main

import (
	"log"
	"net/http"
	"os"
	"time"

	"unum.invalid/unum.git/client/go/unum"
)

type Job struct {
	StartedAt time.Time
	Tags      []string
	Retries   map[string]int
}

func main() {
	jobs := []Job{{time.Now(), []string{"mail"}, map[string]int{"smtp": 3}}}
	greeting := unum.NewSetting("greeting", "hello")
	config := unum.Config{Endpoints: os.Args[2:], Type: "web", ID: "web_1"}
	node, err := unum.Start(config, unum.NewTable("jobs", func() []Job { return jobs }), greeting)
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	http.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) { w.Write([]byte(greeting.Get())) })
	log.Print(http.ListenAndServe(os.Args[1], nil))
}
