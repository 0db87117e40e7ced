package machines

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/rundigitalplatform/rookery/internal/durable"
)

// Target is how ssh reaches a machine.
type Target struct {
	Destination string `json:"destination"`        // [USER@]HOST[:PORT]; HOST may be an alias of ssh's configuration
	Identity    string `json:"identity,omitempty"` // the file of the key; "": as ssh chooses
}

// With returns the target for another user or key; "" changes neither.
func (t Target) With(user, identity string) Target {
	if user != "" {
		t.Destination = user + "@" + t.Destination[strings.LastIndex(t.Destination, "@")+1:]
	}
	t.Identity = cmp.Or(identity, t.Identity)
	return t
}

// Targets is a file that has, by peer, the target by which it was reached last. It belongs to one machine, as the
// aliases and keys in it do.
type Targets string

// Read returns them all; none if there is no file.
func (f Targets) Read() (map[string]Target, error) {
	all := map[string]Target{}
	text, err := os.ReadFile(string(f))
	if errors.Is(err, fs.ErrNotExist) {
		return all, nil
	}
	if err == nil {
		err = json.Unmarshal(text, &all)
	}
	if err != nil || all == nil {
		return nil, fmt.Errorf("read %s, which may be deleted: %w", f, cmp.Or(err, errors.New("it has no object")))
	}
	return all, nil
}

// Remember notes the target of a peer.
func (f Targets) Remember(peer string, t Target) error {
	all, err := f.Read()
	if err == nil && t.Identity != "" && !strings.HasPrefix(t.Identity, "~") { // which ssh expands
		t.Identity, err = filepath.Abs(t.Identity)
	}
	if err != nil || all[peer] == t {
		return err
	}
	all[peer] = t
	text, err := json.MarshalIndent(all, "", "  ")
	if err != nil {
		return err
	}
	return durable.Replace(string(f), append(text, '\n'))
}
