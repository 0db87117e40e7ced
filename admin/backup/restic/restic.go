// Package restic keeps the files of volumes in a restic repository, by running the machine's restic (0.14 or newer).
// The peer that has a volume saves and restores it, so its files cross the network once. A backup's file then names a
// restic snapshot for each volume instead of having its archive: see [SaveAll].
//
// A snapshot has the cluster's ID as its host, the files under NAMESPACE/CLAIM, and the tags of snapshots.go.
package restic

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/internal/host/mountpoint"
)

const (
	// answerTime bounds what only reads a few small files. By itself restic retries for 15 minutes, or hangs.
	answerTime = 3 * time.Minute
	// lockTime is how long another's exclusive lock is waited for. One of a dead machine is stale after 30 minutes.
	lockTime, lockPoll = 35 * time.Minute, 20 * time.Second
)

// Settings name a repository in a peer's configuration. The zero value is none.
type Settings struct {
	Address      string // as restic writes it: /PATH, s3:https://HOST/BUCKET, sftp:USER@HOST:/PATH, rest:https://HOST/
	PasswordFile string
	// AppendOnly: nothing is forgotten or pruned, because the server refuses that or another machine does it.
	AppendOnly bool
	// Given takes the place of PasswordFile; nil: that is read.
	Given *Access
}

// Access is what opens a repository. It is secret.
type Access struct {
	Address  string `json:"address"`
	Password []byte `json:"password"` // as it is in its file
	// Credentials are NAME=VALUE, of the variables in [Credentials]. They go before those of this process.
	Credentials []string `json:"credentials,omitempty"`
	// InState is [backup.Repository.InState].
	InState bool `json:"-"`
}

// String is the address without its password.
func (s Settings) String() string { return redact(s.Address) }

// Access checks the settings, and reads the password.
func (s Settings) Access() (Access, error) {
	if err := checkAddress(s.Address); err != nil {
		return Access{}, err
	}
	if s.Given != nil {
		return *s.Given, nil
	}
	password, err := os.ReadFile(s.PasswordFile)
	if err != nil {
		return Access{}, fmt.Errorf("read the password of the restic repository: %w", err)
	}
	if len(bytes.TrimSpace(password)) == 0 {
		return Access{}, fmt.Errorf("%s is empty: write the password of the restic repository into it", s.PasswordFile)
	}
	return Access{Address: s.Address, Password: password}, nil
}

func checkAddress(address string) error {
	kind, _, _ := strings.Cut(address, ":")
	switch {
	case strings.HasPrefix(address, "s3://"): // restic would take the bucket for the name of a host
		return errors.New("restic names a bucket in another way: write s3:https://HOST:PORT/BUCKET/PREFIX")
	case filepath.IsAbs(address), kind == "s3", kind == "sftp", kind == "rest":
		return nil
	}
	return fmt.Errorf("%q is not a restic repository: write an absolute path, s3:https://HOST/BUCKET, "+
		"sftp:USER@HOST:/PATH or rest:https://HOST/PATH", redact(address))
}

// redact takes the passwords out of the URLs in a text.
func redact(text string) string {
	return regexp.MustCompile(`(://[^\s:/@]*):\S*@`).ReplaceAllString(text, "$1:***@")
}

// Installed is an error that says what to do if this machine has no restic.
func Installed() error {
	if _, err := exec.LookPath(program); err != nil {
		return errors.New("restic is not installed: `apt install restic`, or `dnf install restic`")
	}
	return nil
}

// Repository runs restic on this machine. Its methods may be called concurrently, and end restic when their context
// ends. Save and Restore need root.
type Repository struct {
	Access
	// Dir is for restic's cache and temporary files, and is made if it is missing. "": none is kept, which is enough
	// for [Repository.Verify].
	Dir string
}

// Open gets a repository ready for a backup: it creates one where there is none, removes stale locks, and waits while
// another program has it exclusively.
func (r Repository) Open(ctx context.Context) (backup.Repository, error) {
	found := backup.Repository{Address: redact(r.Address), InState: r.InState}
	if filepath.IsAbs(r.Address) {
		if _, err := mountpoint.Of(r.Address, ""); errors.As(err, new(mountpoint.Unmounted)) {
			return found, err
		}
	}
	_, err := r.id(ctx, "--no-lock")
	if errors.Is(err, errNoRepository) {
		// restic says the same of one that it cannot reach, and never creates one over another.
		_, err = r.ask(ctx, "init")
	}
	if err != nil {
		return found, err
	}
	err = r.whenUnlocked(ctx, func() (err error) {
		found.ID, err = r.id(ctx)
		return err
	})
	return found, err
}

func (r Repository) id(ctx context.Context, flags ...string) (string, error) {
	out, err := r.ask(ctx, append([]string{"cat", "config"}, flags...)...)
	if err != nil {
		return "", err
	}
	var config struct{ ID string }
	if err := json.Unmarshal(out, &config); err != nil || config.ID == "" {
		return "", fmt.Errorf("read the ID of the restic repository: %w", cmp.Or(err, errors.New("it has none")))
	}
	return config.ID, nil
}

// whenUnlocked calls do, and again as long as it meets a lock. Locks of programs that are alive stay.
func (r Repository) whenUnlocked(ctx context.Context, do func() error) error {
	for until, first := time.Now().Add(lockTime), true; ; first = false {
		err := do()
		if !errors.Is(err, errLocked) || time.Now().After(until) {
			return err
		}
		if !first && !backoff.Sleep(ctx, lockPoll) {
			return err
		}
		if _, err := r.ask(ctx, "unlock"); err != nil {
			return err
		}
	}
}
