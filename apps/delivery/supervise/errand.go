package supervise

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"syscall"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/apps/delivery/errand"
)

// Errand has the program do one, in a jail that is mounted over dir, and kills it when ctx ends. api answers all that the
// program asks of the cluster. Errands may share dir, which stays empty.
func (s *Supervisor) Errand(ctx context.Context, dir string, e errand.Errand, api http.Handler) (
	outcome errand.Outcome, err error) {
	job := delivery.Job{Dir: dir, Offline: e.Source == nil}
	if job.Errand, err = json.Marshal(e); err != nil {
		return outcome, err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return outcome, fmt.Errorf("make the program's directory on %s: %w", s.cfg.Self, err)
	}
	ours, theirs, err := socketPair()
	if err != nil {
		return outcome, fmt.Errorf("connect to the program on %s: %w", s.cfg.Self, err)
	}
	defer ours.Close()
	defer theirs.Close()
	log := s.cfg.Log.With("namespace", e.Namespace)
	server := &http.Server{Handler: api, Protocols: new(http.Protocols), ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelDebug)}
	server.Protocols.SetUnencryptedHTTP2(true)
	defer server.Close()
	if err := server.Serve(&oneConn{Conn: ours}); !errors.Is(err, errAccepted) { // the connection is served on
		return outcome, fmt.Errorf("answer the program on %s: %w", s.cfg.Self, err)
	}
	result, err := s.execute(ctx, job, log, theirs)
	if err != nil {
		return outcome, err
	}
	return outcome, json.Unmarshal(result.Outcome, &outcome)
}

func socketPair() (ours net.Conn, theirs *os.File, _ error) {
	ends, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, nil, err
	}
	file, theirs := os.NewFile(uintptr(ends[0]), "program"), os.NewFile(uintptr(ends[1]), "daemon")
	defer file.Close()
	if ours, err = net.FileConn(file); err != nil {
		return nil, nil, errors.Join(err, theirs.Close())
	}
	return ours, theirs, nil
}

var errAccepted = errors.New("the only connection is accepted")

// oneConn is a net.Listener with one connection, which it does not close.
type oneConn struct {
	net.Conn
	accepted bool
}

func (l *oneConn) Accept() (net.Conn, error) {
	if l.accepted {
		return nil, errAccepted
	}
	l.accepted = true
	return l.Conn, nil
}

func (l *oneConn) Addr() net.Addr { return l.LocalAddr() }
func (l *oneConn) Close() error   { return nil }
