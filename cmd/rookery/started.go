package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/rundigitalplatform/rookery/admin/check"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/internal/durable"
)

// started is what a daemon notes of its start, so that a later `up --detach` can tell whether it asks for the same.
type started struct {
	Process  int               `json:"process"`
	Settings map[string]string `json:"settings"`
}

func startedPath(dataDir string) string { return filepath.Join(dataDir, "started.json") }

// settingsInEffect has, as text, each setting that a restart can change, also those at their default.
func settingsInEffect(flags *pflag.FlagSet) map[string]string {
	var declared pflag.FlagSet // a verb has other flags, too
	new(config).flags(&declared)
	all := map[string]string{}
	declared.VisitAll(func(setting *pflag.Flag) {
		if group := cli.GroupOf(setting); group != groupJoining && group != groupCluster && setting.Name != "data-dir" {
			all[setting.Name] = flags.Lookup(setting.Name).Value.String()
		}
	})
	return all
}

// noteStart is for [config.runsAsAsked] and [config.checkDisks]. A peer can run without it.
func (c *config) noteStart(log *slog.Logger) {
	if err := c.leaveFootprint(); err != nil {
		log.Warn("this machine will take a missing data directory for a new one, unless its disk is in /etc/fstab", "err", err)
	}
	text, err := json.Marshal(started{os.Getpid(), c.inEffect})
	if err == nil {
		err = durable.Replace(startedPath(c.DataDir), text)
	}
	if err != nil {
		log.Warn("the settings of this start are not noted, so `rookery up --detach` cannot compare others with them", "err", err)
	}
}

// runsAsAsked is an error if a setting was given that the running daemon does not have. Those that were not given do
// not count: the daemon may have them from its flags. Of a daemon that has noted nothing, all is taken for the same.
func (c *config) runsAsAsked(pid int) error {
	var running started
	text, err := os.ReadFile(startedPath(c.DataDir))
	if errors.Is(err, fs.ErrNotExist) { // an earlier version, or one that is starting
		return nil
	}
	if err == nil {
		err = json.Unmarshal(text, &running)
	}
	if err != nil {
		return fmt.Errorf("this machine's peer runs already (process %d); read its settings: %w", pid, err)
	}
	var others []string
	for _, key := range slices.Sorted(maps.Keys(c.given)) {
		if _, stored := c.site.stored[key]; stored { // the daemon follows those by itself
			continue
		}
		if has, noted := running.Settings[key]; noted && running.Process == pid && has != c.inEffect[key] {
			others = append(others, fmt.Sprintf("%s is %q, not %q", key, has, c.inEffect[key]))
		}
	}
	if len(others) == 0 {
		return nil
	}
	return fmt.Errorf("this machine's peer runs already (process %d), with other settings: %s. A peer reads them only when "+
		"it starts: run `rookery down` and then this again, or `systemctl restart rookery` if it is a service",
		pid, strings.Join(others, "; "))
}

// warn prints the mistakes and doubts in spite of which the peer runs: nobody watches the log of a detached one.
func (c *config) warn(out io.Writer) {
	witness, unknown := c.witnesses()
	settings, err := c.clusterSettings()
	if err := errors.Join(unknown, err); err != nil {
		fmt.Fprintf(out, "Warning: the configuration was not checked: %v\n", err)
		return
	}
	found := c.mistakes(check.Warn, witness)
	if !witness {
		found = append(found, c.doubts(settings)...)
	}
	for _, f := range found {
		fmt.Fprintf(out, "Warning: %s; %s\n", f.Found, f.Cure)
	}
}

// notRemembered is a line about the flags that the next start has to be given again; "": there are none.
func (c *config) notRemembered() string {
	var keys []string
	for _, key := range slices.Sorted(maps.Keys(c.typed)) {
		if _, changeable := c.inEffect[key]; changeable && key != "name" || key == "data-dir" {
			keys = append(keys, key)
		}
	}
	if len(keys) == 0 {
		return ""
	}
	path, _ := configPath()
	return fmt.Sprintf("Flags are not remembered: for the next start, put %s into %s.\n", strings.Join(keys, ", "), path)
}
