package siteconfig

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/rundigitalplatform/rookery/internal/durable"
)

// maxStarts is how often a daemon tries to start with new settings. One power cut is not their fault.
const maxStarts = 3

// Copy is the site's settings on a peer's disk, which the daemon reads before it has the cluster's state.
type Copy struct {
	Site Sealed `json:"site"`
	// Before are the last settings that the daemon has run with, until it has with Site. Starts counts its tries
	// meanwhile, and Failure is why the last one ended, if it could tell.
	Before  *Sealed `json:"before,omitempty"`
	Starts  int     `json:"starts,omitempty"`
	Failure string  `json:"failure,omitempty"`
	// Restarted is the serial for which the daemon has last restarted itself. It does so once for each.
	Restarted int64 `json:"restarted,omitempty"`
}

// With returns the copy with the settings as the cluster has them now. New ones are on trial.
func (c Copy) With(site Sealed) Copy {
	if site.Serial != c.Site.Serial {
		before := c.Site
		if c.Before != nil {
			before = *c.Before
		}
		c.Before, c.Starts, c.Failure = &before, 0, ""
	}
	c.Site = site
	return c
}

// GivenUp tells that a start is to use Before.
func (c Copy) GivenUp() bool { return c.Before != nil && c.Starts >= maxStarts }

// Ready returns the copy after a start that has succeeded. If that was with Before, the next one tries again.
func (c Copy) Ready() Copy {
	if !c.GivenUp() {
		c.Before = nil
	}
	c.Starts, c.Failure = 0, ""
	return c
}

// CopyPath is the file in a data directory.
func CopyPath(dataDir string) string { return filepath.Join(dataDir, "settings.json") }

// ReadCopy returns zero if there is none, and with an error.
func ReadCopy(dataDir string) (c Copy, err error) {
	text, err := os.ReadFile(CopyPath(dataDir))
	if errors.Is(err, fs.ErrNotExist) {
		return c, nil
	}
	if err == nil {
		err = json.Unmarshal(text, &c)
	}
	if err != nil {
		return Copy{}, fmt.Errorf("read the copy of the site's settings in %s: %w", dataDir, err)
	}
	return c, nil
}

// Write stores the copy durably. It writes nothing if the file has it, or there is nothing to keep.
func (c Copy) Write(dataDir string) error {
	text, err := json.Marshal(c)
	if err != nil {
		return err
	}
	has, err := os.ReadFile(CopyPath(dataDir))
	if bytes.Equal(has, text) || errors.Is(err, fs.ErrNotExist) && c.Site.Serial == 0 {
		return nil
	}
	if err := durable.Replace(CopyPath(dataDir), text); err != nil {
		return fmt.Errorf("keep a copy of the site's settings: %w", err)
	}
	return nil
}

// ForJoin returns the site's settings for [Joined].
func (s Store) ForJoin() ([]byte, error) {
	site, err := s.Read(Site)
	if err != nil {
		return nil, err
	}
	return json.Marshal(site)
}

// Joined makes the copy of a machine that joins.
func Joined(dataDir string, encoded []byte) error {
	var site Sealed
	if err := json.Unmarshal(encoded, &site); err != nil {
		return fmt.Errorf("read the site's settings: %w", err)
	}
	return Copy{}.With(site).Write(dataDir)
}
