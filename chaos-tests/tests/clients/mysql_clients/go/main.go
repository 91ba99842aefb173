// What programs in Go do with a MySQL server, done with a replica.
//
// usage: go run . HOST PORT [PASSWORD CA]
//
//	go run . HOST PORT,PORT,…   says "asks", and goes on until another one than the first answers
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"os"
	"runtime/debug"
	"strings"
	"time"

	"github.com/go-sql-driver/mysql"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func check(what string, is, expected any) {
	if fmt.Sprint(is) != fmt.Sprint(expected) {
		panic(fmt.Sprintf("%s: %v, not %v", what, is, expected))
	}
}

func number(err error) uint16 {
	var told *mysql.MySQLError
	if !errors.As(err, &told) {
		panic(fmt.Sprintf("no error of a server: %v", err))
	}
	return told.Number
}

func open(password string) *sql.DB {
	config := mysql.NewConfig()
	config.User, config.Passwd, config.Net, config.Addr, config.DBName = "ann", password, "tcp", net.JoinHostPort(os.Args[1], os.Args[2]), "unum"
	config.ParseTime = true
	if len(os.Args) > 3 {
		authorities := x509.NewCertPool()
		authorities.AppendCertsFromPEM(must(os.ReadFile(os.Args[4])))
		config.TLS = &tls.Config{RootCAs: authorities, ServerName: "127.0.0.1"}
	}
	return sql.OpenDB(must(mysql.NewConnector(config)))
}

const values = "SELECT 18446744073709551615, -9223372036854775807 - 1, 1.50, 1e300, 'ä🦀', NULL, " +
	"CAST('2024-02-29 23:59:59.5' AS DATETIME(6)), x'00ff', length(REPEAT('x', 1000000))"

func reads(row *sql.Row) {
	var (
		largest  uint64
		least    int64
		decimal  string
		double   float64
		text     string
		nothing  sql.NullString
		at       time.Time
		bytes    []byte
		how_long int
	)
	must(0, row.Scan(&largest, &least, &decimal, &double, &text, &nothing, &at, &bytes, &how_long))
	check("values", []any{largest, least, decimal, double, text, nothing.Valid, at, bytes, how_long}, []any{
		uint64(1<<64 - 1), int64(-1 << 63), "1.50", 1e300, "ä🦀", false,
		time.Date(2024, 2, 29, 23, 59, 59, 5e8, time.UTC), []byte{0, 255}, 1000000,
	})
}

// A pool that has a list of servers: it connects again by itself, to the next one that is there.
func goOn(host string, ports []string) {
	mysql.RegisterDialContext("any", func(ctx context.Context, _ string) (net.Conn, error) {
		var failed []error
		for _, port := range ports {
			connection, err := new(net.Dialer).DialContext(ctx, "tcp", net.JoinHostPort(host, port))
			if err == nil {
				return connection, nil
			}
			failed = append(failed, err)
		}
		return nil, errors.Join(failed...)
	})
	db := must(sql.Open("mysql", "ann@any(replicas)/unum"))
	ask := func() (name string, err error) {
		return name, db.QueryRow("SELECT @@hostname FROM nodes WHERE id = 'unum_1'").Scan(&name)
	}
	first := must(ask())
	fmt.Println("asks")
	for late := time.Now().Add(time.Minute); ; {
		if name, err := ask(); err == nil && name != first {
			break
		}
		check("nobody else answers", time.Now().Before(late), true)
	}
	fmt.Println("go-sql-driver went on")
}

func main() {
	if ports := strings.Split(os.Args[2], ","); len(ports) > 1 {
		goOn(os.Args[1], ports)
		return
	}
	password := ""
	if len(os.Args) > 3 {
		password = os.Args[3]
		check("a wrong password", number(open("wrong").Ping()), 1045)
	}
	db := open(password)
	reads(db.QueryRow(values))
	prepared := must(db.Prepare(values))
	reads(prepared.QueryRow())

	var id string
	must(0, db.QueryRow("SELECT id FROM nodes WHERE node_type = ? AND sequence >= ?", "unum", 0).Scan(&id))
	check("a node", id, "unum_1")
	_, err := db.Query("SELECT * FROM nope")
	check("no such table", number(err), 1146)

	rows := must(db.Query("SELECT a.column_name FROM information_schema.columns a, information_schema.columns b LIMIT 100000"))
	count := 0
	for rows.Next() {
		count++
	}
	must(0, rows.Err())
	check("rows", count, 100000)
	must(0, must(db.Begin()).Commit())

	soon, cancel := context.WithTimeout(context.Background(), 100*time.Millisecond)
	defer cancel()
	_, err = db.QueryContext(soon, "SELECT SLEEP(60)")
	check("a query that is called off", err, context.DeadlineExceeded)

	build, _ := debug.ReadBuildInfo()
	for _, part := range build.Deps {
		if part.Path == "github.com/go-sql-driver/mysql" {
			fmt.Println("go-sql-driver", part.Version+": ok")
		}
	}
}
