package folders

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/internal/host/resident"
	"github.com/rundigitalplatform/rookery/volume/mounts/mountwire"
)

// keeper is the process of cmd/mount that serves the mounts of all directories, or of all single files. It outlives the
// daemon, and ends with its last mount or connection. Its methods may be called concurrently.
type keeper struct {
	role    role
	machine folder.Machine
	program program
	died    func()

	mu    sync.Mutex
	watch net.Conn // ends with the process; nil while nothing is mounted
}

// role names a keeper's socket. There are several, because a running keeper may be of a version that lacks a later job.
type role string

const forDirectories, forFiles, forSeals, forWatches role = "keeper", "files", "seals", "watches"

// keeperPatience bounds an answer, for which the keeper asks no peer.
const keeperPatience = 20 * time.Second

func (k *keeper) socket() string { return filepath.Join(k.machine.RunDir(), string(k.role)+".sock") }

// connect starts the process unless it runs. The caller holds mu.
func (k *keeper) connect() (net.Conn, error) {
	conn, err := net.Dial("unix", k.socket())
	if err != nil {
		if conn, err = k.start(); err != nil {
			return nil, fmt.Errorf("start the process for mounts: %w", err)
		}
	}
	return conn, nil
}

// ask gives a keeper a job, and closes the connection if that fails.
func ask(conn net.Conn, job mountwire.Job) error {
	var refusal string
	err := cmp.Or(conn.SetDeadline(time.Now().Add(keeperPatience)), json.NewEncoder(conn).Encode(job),
		json.NewDecoder(conn).Decode(&refusal), conn.SetDeadline(time.Time{}))
	if refusal != "" {
		err = errors.New(refusal)
	}
	if err != nil {
		return errors.Join(err, conn.Close())
	}
	return nil
}

// hold gives it a job that lasts as long as the returned connection.
func (k *keeper) hold(job mountwire.Job) (net.Conn, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	conn, err := k.connect()
	if err == nil {
		err = ask(conn, job)
	}
	if err != nil {
		return nil, err
	}
	return conn, nil
}

// mount has a job mounted, or gives a mounted one its servers and credentials.
func (k *keeper) mount(job mountwire.Job) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	conn, err := k.connect()
	if err != nil {
		return err
	}
	if k.role == forFiles {
		err = unix.Mknod(job.Dir, unix.S_IFREG|0o600, 0)
	} else {
		err = unix.Mkdir(job.Dir, 0o700)
	}
	if err != nil && err != unix.EEXIST {
		return errors.Join(&fs.PathError{Op: "create", Path: job.Dir, Err: err}, conn.Close())
	}
	if err := ask(conn, job); err != nil {
		return fmt.Errorf("mount its volume: %w", err)
	}
	k.unwatch()
	k.watch = conn
	go func() {
		if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, net.ErrClosed) {
			k.died()
		}
	}()
	return nil
}

func (k *keeper) unwatch() {
	if k.watch != nil {
		k.watch.Close()
		k.watch = nil
	}
}

// start returns a connection to a new process. What an earlier one has left is dead.
func (k *keeper) start() (net.Conn, error) {
	path, err := k.program()
	if err := cmp.Or(err, unstageAll(k.machine, k.role)); err != nil {
		return nil, err
	}
	return resident.Start(k.socket(), path, "keep")
}

// unmount ends a mount, and lets the process go with the last.
func (k *keeper) unmount(dir string) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if err := unstage(dir); err != nil {
		return err
	}
	left, err := staged(k.machine, k.role)
	if err == nil && len(left) == 0 {
		k.unwatch()
	}
	return err
}
