package main

import (
	"bufio"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/lib/pq"

	"github.com/rundigitalplatform/rookery/test/lab"
)

const (
	postgresPort, webPort, apiPort = "30432", "80", "6443"
	// messageSize fills several packets, so that a small MTU shows.
	messageSize = 4 << 10
)

// session speaks a protocol on a new connection. It calls answered after each answer, and goes on while that is true.
type session func(conn net.Conn, answered func() bool) error

// connect calls use with a connection from the LAN, which ends with ctx.
func (t *testbed) connect(ctx context.Context, host, port string, use func(net.Conn) error) error {
	h, err := t.Host(host)
	if err != nil {
		return err
	}
	conn, err := t.DialFrom(ctx, lab.Client, "tcp", net.JoinHostPort(h.IP, port))
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	return use(conn)
}

// dialed is a [pq.Dialer] of one connection, so that the driver cannot hide its loss.
type dialed struct{ conn net.Conn }

func (d dialed) Dial(_, _ string) (net.Conn, error) { return d.conn, nil }

func (d dialed) DialTimeout(_, _ string, _ time.Duration) (net.Conn, error) { return d.conn, nil }

func inPostgres(conn net.Conn, use func(*sql.DB) error) error {
	connector, err := pq.NewConnector("user=postgres dbname=postgres sslmode=disable")
	if err != nil {
		return err
	}
	connector.Dialer(dialed{conn})
	db := sql.OpenDB(connector)
	defer db.Close()
	return use(db)
}

// query reads one value in a session of its own.
func (t *testbed) query(ctx context.Context, host, query string, value any) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	return t.connect(ctx, host, postgresPort, func(conn net.Conn) error {
		return inPostgres(conn, func(db *sql.DB) error { return db.QueryRow(query).Scan(value) })
	})
}

// rows counts what [insertRows] has written.
func (t *testbed) rows(ctx context.Context) (n int, err error) {
	err = t.query(ctx, t.host, "create table if not exists writes (n int); select count(*) from writes", &n)
	return n, err
}

// answers is nil if both containers do.
func (t *testbed) answers(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	_, err := t.rows(ctx)
	return errors.Join(err, t.connect(ctx, t.host, webPort, getReady))
}

func getReady(conn net.Conn) error {
	_, err := fetch(conn, "/readyz")
	return err
}

// insertRows is a session that commits one row after the other.
func insertRows(conn net.Conn, answered func() bool) error {
	insert := "insert into writes values (1)" + strings.Repeat(" ", messageSize)
	return inPostgres(conn, func(db *sql.DB) error {
		for {
			if _, err := db.Exec(insert); err != nil || !answered() {
				return err
			}
		}
	})
}

// echoMessages is a session on a WebSocket. The sample's server returns bytes as they come, so they have no frames.
func echoMessages(conn net.Conn, answered func() bool) error {
	const upgrade = "GET /echo HTTP/1.1\r\nHost: " + site + "\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n"
	if _, err := io.WriteString(conn, upgrade); err != nil {
		return err
	}
	in := bufio.NewReader(conn)
	response, err := http.ReadResponse(in, nil)
	if err != nil {
		return err
	}
	if response.StatusCode != http.StatusSwitchingProtocols {
		return fmt.Errorf("open a WebSocket: %s", response.Status)
	}
	for message := make([]byte, messageSize); ; {
		if _, err := conn.Write(message); err != nil {
			return err
		}
		if _, err := io.ReadFull(in, message); err != nil || !answered() {
			return err
		}
	}
}

// getOnce is a session of one request.
func getOnce(conn net.Conn, answered func() bool) error {
	err := getReady(conn)
	if err == nil {
		answered()
	}
	return err
}
