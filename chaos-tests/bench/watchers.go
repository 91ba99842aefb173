// The load generator of `chaos-tests/bench/run follow`. It measures the time from a write to its last watcher, on Unum or etcd.
//
// Each watcher has its own gRPC connection, and follows the members of one service. A change gives one member a new
// endpoint, with one write through HTTP. Watchers find the change's number in the raw stream, so neither system's format is decoded.
//
// The program prints the number of watches once all are open. After a line of input, it makes the changes and prints
// their times in milliseconds as a JSON array. It fails as soon as a watch is refused, misses a change or ends.
package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	membersPerService = 10
	changes           = 40
	setupWorkers      = 16

	// An endpoint is this prefix and the number of the change that wrote it.
	endpointPrefix = "host-"
	changeDigits   = 6

	requestTimeout = 30 * time.Second
	arrivalTimeout = 10 * time.Second
	// The pause between changes varies, so that they do not align with a server's timer.
	pauseMin = 200 * time.Millisecond
	pauseMax = 500 * time.Millisecond
)

type system interface {
	// write is first called with change 0, and then with rising numbers.
	write(address string, service, member, change int) error
	watchRequest(service int) (method string, message []byte)
}

type object = map[string]any

// unum publishes as a node of an SDK does: it registers once, and then numbers its pushes.
type unum struct{ epochs sync.Map }

func (u *unum) write(address string, service, member, change int) error {
	id := fmt.Sprintf("m%d_%d", service, member)
	node := object{"node_type": "service", "id": id}
	if change == 0 {
		var registered struct{ Epoch uint64 }
		if err := post(address, "/v1/ingest/register", object{"node": node, "instance": object{"id": id}}, &registered); err != nil {
			return err
		}
		u.epochs.Store(id, registered.Epoch)
	}
	epoch, _ := u.epochs.Load(id)
	columns := []object{{"name": "service", "data_type": "DATA_TYPE_TEXT"}, {"name": "endpoint", "data_type": "DATA_TYPE_TEXT"}}
	table := object{
		"schema":          object{"name": "members", "columns": columns},
		"rows":            [][]string{{fmt.Sprint("s", service), endpoint(change)}},
		"collected_at_us": time.Now().UnixMicro(),
	}
	push := object{
		"node":     object{"key": node, "ttl_ms": time.Hour.Milliseconds()},
		"epoch":    epoch,
		"sequence": change + 1,
		"tables":   []object{table},
		"whole":    true,
	}
	var reply object
	if err := post(address, "/v1/ingest/publish", push, &reply); err != nil {
		return err
	}
	if reply["accepted"] == nil {
		return fmt.Errorf("the push was not accepted: %v", reply)
	}
	return nil
}

func (*unum) watchRequest(service int) (string, []byte) {
	const sql = "SELECT node_id, endpoint FROM cluster_members WHERE service = 's%d' AND status = 'up'"
	query := encodeField(1, fmt.Appendf(nil, sql, service))
	return "/unum.v1.LiveQuery/Follow", encodeField(1, query)
}

type etcd struct{}

func (etcd) write(address string, service, member, change int) error {
	key := fmt.Appendf(nil, "s%d/%d", service, member)
	return post(address, "/v3/kv/put", object{"key": key, "value": []byte(endpoint(change))}, new(object))
}

func (etcd) watchRequest(service int) (string, []byte) {
	key := encodeField(1, fmt.Appendf(nil, "s%d/", service))
	// '0' follows '/' in ASCII, so the range holds exactly the keys with that prefix.
	rangeEnd := encodeField(2, fmt.Appendf(nil, "s%d0", service))
	return "/etcdserverpb.Watch/Watch", encodeField(1, append(key, rangeEnd...))
}

// encodeField encodes a length-delimited protobuf field whose number is below 16.
func encodeField(number byte, value []byte) []byte {
	header := binary.AppendUvarint([]byte{number<<3 | 2}, uint64(len(value)))
	return append(header, value...)
}

// openStream calls a gRPC method on a new connection, and consumes the first reply.
func openStream(ctx context.Context, target string, message []byte) (*http.Response, error) {
	header := binary.BigEndian.AppendUint32([]byte{0}, uint32(len(message)))
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, target, bytes.NewReader(append(header, message...)))
	if err != nil {
		return nil, err
	}
	request.Header = http.Header{"Content-Type": {"application/grpc"}, "Te": {"trailers"}}
	transport := &http.Transport{Protocols: new(http.Protocols)}
	transport.Protocols.SetUnencryptedHTTP2(true)
	stream, err := transport.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	if stream.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("HTTP status %s", stream.Status)
	}
	_, err = readMessage(stream)
	return stream, err
}

func readMessage(stream *http.Response) ([]byte, error) {
	var header [5]byte
	_, err := io.ReadFull(stream.Body, header[:])
	if errors.Is(err, io.EOF) {
		return nil, statusError(stream)
	}
	if err != nil {
		return nil, err
	}
	message := make([]byte, binary.BigEndian.Uint32(header[1:]))
	_, err = io.ReadFull(stream.Body, message)
	return message, err
}

// statusError describes why a stream ended. A stream without replies can have its status in the headers.
func statusError(stream *http.Response) error {
	fields := stream.Trailer
	if fields.Get("Grpc-Status") == "" {
		fields = stream.Header
	}
	message := fields.Get("Grpc-Message")
	if decoded, err := url.PathUnescape(message); err == nil {
		message = decoded
	}
	return fmt.Errorf("gRPC status %s: %s", fields.Get("Grpc-Status"), message)
}

// highestChange returns 0 for a message without endpoints, such as a progress message.
func highestChange(message []byte) (int, error) {
	highest := 0
	for _, rest := range bytes.Split(message, []byte(endpointPrefix))[1:] {
		change, err := strconv.Atoi(string(rest[:min(changeDigits, len(rest))]))
		if err != nil {
			return 0, err
		}
		highest = max(highest, change)
	}
	return highest, nil
}

type benchmark struct {
	system       system
	writeAddress string
	// The number of open watches of each service.
	opened []atomic.Int64
	// Each watcher sends the number of each change that it receives, once.
	arrivals chan int
}

func endpoint(change int) string {
	return fmt.Sprintf("%s%0*d", endpointPrefix, changeDigits, change)
}

// post sends a value as JSON, and decodes the reply into result.
func post(address, path string, value, result any) error {
	body, err := json.Marshal(value)
	if err != nil {
		return err
	}
	client := http.Client{Timeout: requestTimeout}
	reply, err := client.Post("http://"+address+path, "application/json", bytes.NewReader(body))
	if err != nil {
		return err
	}
	defer reply.Body.Close()
	text, err := io.ReadAll(reply.Body)
	if err != nil {
		return err
	}
	if reply.StatusCode != http.StatusOK {
		return fmt.Errorf("POST %s: %s: %s", path, reply.Status, text)
	}
	return json.Unmarshal(text, result)
}

// watch opens a watch, and reads it in the background until the program exits.
func (b *benchmark) watch(address string, service int) error {
	ctx, cancel := context.WithCancelCause(context.Background())
	timer := time.AfterFunc(requestTimeout, func() { cancel(fmt.Errorf("no reply within %v", requestTimeout)) })
	defer timer.Stop()
	method, message := b.system.watchRequest(service)
	stream, err := openStream(ctx, "http://"+address+method, message)
	if err != nil {
		return fmt.Errorf("%s%s: %w", address, method, errors.Join(context.Cause(ctx), err))
	}
	b.opened[service].Add(1)
	go func() {
		err := b.reportArrivals(stream)
		log.Fatalf("a watch on %s ended: %v", address, err)
	}()
	return nil
}

func (b *benchmark) reportArrivals(stream *http.Response) error {
	seen := 0
	for {
		message, err := readMessage(stream)
		if err != nil {
			return err
		}
		change, err := highestChange(message)
		if err != nil {
			return err
		}
		if change > seen {
			seen = change
			b.arrivals <- change
		}
	}
}

func (b *benchmark) countOpen() int64 {
	var total int64
	for service := range b.opened {
		total += b.opened[service].Load()
	}
	return total
}

// timeChange returns the time until a write is acknowledged and has reached every watcher of its service.
func (b *benchmark) timeChange(change int) (time.Duration, error) {
	service := change % len(b.opened)
	started := time.Now()
	if err := b.system.write(b.writeAddress, service, change%membersPerService, change); err != nil {
		return 0, err
	}
	deadline := time.After(arrivalTimeout)
	for waiting := b.opened[service].Load(); waiting > 0; waiting-- {
		select {
		case arrived := <-b.arrivals:
			if arrived != change {
				return 0, fmt.Errorf("a watcher unexpectedly received change %d", arrived)
			}
		case <-deadline:
			return 0, fmt.Errorf("%d watchers did not receive it within %v", waiting, arrivalTimeout)
		}
	}
	return time.Since(started), nil
}

func runParallel(count int, work func(index int)) {
	var workers sync.WaitGroup
	for first := range setupWorkers {
		workers.Go(func() {
			for index := first; index < count; index += setupWorkers {
				work(index)
			}
		})
	}
	workers.Wait()
}

func main() {
	log.SetFlags(0)
	name := flag.String("system", "", "unum or etcd")
	grpc := flag.String("grpc", "", "comma-separated addresses for the watches")
	writeAddress := flag.String("http", "", "address for the writes")
	watchers := flag.Int("watchers", 1, "number of watches")
	services := flag.Int("services", 1, "number of distinct queries, from 1 to -watchers")
	flag.Parse()
	chosen := map[string]system{"unum": &unum{}, "etcd": etcd{}}[*name]
	if chosen == nil || *grpc == "" || *writeAddress == "" || *services < 1 || *services > *watchers {
		flag.Usage()
		os.Exit(2)
	}
	addresses := strings.Split(*grpc, ",")
	b := benchmark{
		system:       chosen,
		writeAddress: *writeAddress,
		opened:       make([]atomic.Int64, *services),
		arrivals:     make(chan int, *watchers),
	}

	runParallel(*services*membersPerService, func(index int) {
		if err := b.system.write(b.writeAddress, index/membersPerService, index%membersPerService, 0); err != nil {
			log.Fatalf("cannot create a member: %v", err)
		}
	})
	runParallel(*watchers, func(index int) {
		// Consecutive watchers share a service, so that each service is watched on every replica.
		service := index * *services / *watchers
		if err := b.watch(addresses[index%len(addresses)], service); err != nil {
			log.Fatalf("a watch was refused with %d of %d open: %v", b.countOpen(), *watchers, err)
		}
	})
	fmt.Println(b.countOpen())
	if _, err := bufio.NewReader(os.Stdin).ReadString('\n'); err != nil {
		log.Fatalf("cannot read the line that starts the changes: %v", err)
	}

	var timesMs []float64
	for change := 1; change <= changes; change++ {
		time.Sleep(pauseMin + rand.N(pauseMax-pauseMin))
		took, err := b.timeChange(change)
		if err != nil {
			log.Fatalf("change %d: %v", change, err)
		}
		timesMs = append(timesMs, 1000*took.Seconds())
	}
	if err := json.NewEncoder(os.Stdout).Encode(timesMs); err != nil {
		log.Fatal(err)
	}
}
