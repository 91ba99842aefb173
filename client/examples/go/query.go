package main

import (
	"context"
	"crypto/tls"
	"database/sql"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/go-sql-driver/mysql"

	pb "unum/gen/unumv1"
)

const queryTimeout = 5 * time.Second

// openDatabases opens a pool for each replica. A single pool would keep using a replica that has lost its quorum.
func openDatabases(addrs []string, tlsConfig *tls.Config, user string) (*replicas[*sql.DB], error) {
	databases := &replicas[*sql.DB]{pauseLimit: quickPauseMax, isRetryable: func(err error) bool {
		// A replica returns 1053 while it shuts down, and 1105 without a quorum.
		var fromServer *mysql.MySQLError
		return !errors.As(err, &fromServer) || fromServer.Number == 1053 || fromServer.Number == 1105
	}}
	for _, addr := range addrs {
		config := mysql.NewConfig()
		config.Addr, config.User, config.DBName, config.TLS, config.ParseTime = addr, user, "unum", tlsConfig, true
		connector, err := mysql.NewConnector(config)
		if err != nil {
			return nil, err
		}
		databases.clients = append(databases.clients, sql.OpenDB(connector))
	}
	return databases, nil
}

// printTicks sees the latest push on any replica, because reads are linearizable.
func printTicks(ctx context.Context, databases *replicas[*sql.DB], key *pb.NodeKey) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	const query = "SELECT count(*), max(tick) FROM cluster_ticks WHERE node_type = ? AND node_id = ?"
	var rows, last int64
	err := databases.try(ctx, func(ctx context.Context, db *sql.DB) error {
		return db.QueryRowContext(ctx, query, key.NodeType, key.Id).Scan(&rows, &last)
	})
	if err != nil {
		log.Printf("query: %v", err)
		return
	}
	fmt.Printf("rows=%d last=%d\n", rows, last)
}
