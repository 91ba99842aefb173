// A program that holds 64 MiB and serves its profiles at the address in its argument.
package main

import (
	"log"
	"net/http"
	_ "net/http/pprof"
	"os"
	"runtime"
)

var held []byte

func hold() {
	held = make([]byte, 64<<20)
}

func main() {
	hold()
	runtime.GC()
	log.Fatal(http.ListenAndServe(os.Args[1], nil))
}
