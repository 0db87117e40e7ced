package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/internal/printable"
)

// settingsPatience is how long `settings set` waits while no further peer gets done. One that does not come back holds
// up the others for two minutes.
const settingsPatience = 4 * time.Minute

// restartTime is how long a peer that restarts may seem to be away.
const restartTime = 30 * time.Second

func settingsCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "settings", Short: "Show and change the settings that all peers share",
		Long: `Lists the site's settings that are set, and where each value comes from. A peer's own flags,
environment and configuration file win over what the cluster has.`,
		Example: "  rookery settings\n  rookery settings --all\n  rookery settings set lan-zone=home.arpa",
	}
	output := cli.OutputFlag(c)
	all := c.Flags().Bool("all", false, "also list those that have their default")
	c.RunE = withClient(func(c *cobra.Command, client *adminapi.Client, _ []string) error {
		s, err := client.Settings(c.Context())
		if err != nil {
			return err
		}
		return output.Print(c.OutOrStdout(), s, func() error {
			return printSettings(c.OutOrStdout(), s, *all, settingsApart(c.Context(), client))
		})
	})
	cli.AddList(c)
	c.AddCommand(changingSettings(&cobra.Command{
		Use: "set KEY=VALUE...", Short: "Store settings in the cluster, and wait until all peers have them",
		Long: `Every running peer checks the change first. Their daemons then restart one at a time, while pods
run on. For a key that ends in -file, the value is a file on this machine, or - for standard input:
the cluster stores its content.`,
		Example: `  rookery settings set site-address=192.168.1.240
  rookery settings set lan-zone=home.arpa upstream-dns=192.168.1.1,9.9.9.9
  rookery settings set oidc-client-secret-file=secret.txt`,
	}, settingsToSet), changingSettings(&cobra.Command{
		Use: "unset KEY...", Short: "Remove settings from the cluster, so that they have their defaults",
		Example: "  rookery settings unset lan-zone",
	}, func(_ *cobra.Command, keys []string) (adminwire.SettingsChange, error) {
		return adminwire.SettingsChange{Unset: keys}, nil
	}))
	return c
}

func settingsToSet(c *cobra.Command, args []string) (adminwire.SettingsChange, error) {
	change := adminwire.SettingsChange{Set: map[string]string{}}
	for _, arg := range args {
		key, value, found := strings.Cut(arg, "=")
		if !found {
			return change, fmt.Errorf("%q is not KEY=VALUE, such as lan-zone=home.arpa", arg)
		}
		if _, twice := change.Set[key]; twice {
			return change, fmt.Errorf("%s is given twice: separate the values of a list by commas", key)
		}
		if namesFile(key) && value != "" && ofSite(declaredSettings().Lookup(key)) {
			text, err := cli.ReadText(value, c.InOrStdin())
			if errors.Is(err, fs.ErrNotExist) { // its name is not printed: it may be the secret itself
				return change, fmt.Errorf("%s names no file on this machine: give a path, or - for standard input", key)
			} else if err != nil {
				return change, fmt.Errorf("%s: %w", key, err)
			}
			value = text
		}
		change.Set[key] = value
	}
	return change, nil
}

// changingSettings completes a verb that sends the change which its arguments say.
func changingSettings(c *cobra.Command, parse func(*cobra.Command, []string) (adminwire.SettingsChange, error)) *cobra.Command {
	detach := c.Flags().BoolP("detach", "d", false, "do not wait for the peers")
	c.Args = cobra.MinimumNArgs(1)
	c.RunE = withClient(func(c *cobra.Command, client *adminapi.Client, args []string) error {
		change, err := parse(c, args)
		if err != nil {
			return err
		}
		was, err := client.Settings(c.Context())
		if err != nil {
			return err
		}
		s, err := client.ChangeSettings(c.Context(), change)
		if err != nil {
			return err
		}
		for _, warning := range append(s.Warnings, notStored(was, change.Unset)...) {
			fmt.Fprintln(c.ErrOrStderr(), "Warning:", printable.Line(warning))
		}
		fmt.Fprintln(c.OutOrStdout(), "The settings are stored. Peers that need to restart do so one at a time; pods run on.")
		if *detach {
			return nil
		}
		return awaitSettings(c.Context(), client, s, c.OutOrStdout())
	})
	return c
}

// notStored tells of the keys that `unset` does not reach.
func notStored(s adminwire.Settings, unset []string) (warnings []string) {
	for _, setting := range s.Settings {
		switch {
		case !slices.Contains(unset, setting.Key):
		case len(setting.Own) > 0:
			for _, own := range setting.Own {
				warnings = append(warnings, fmt.Sprintf("%s keeps %s from its own %s", own.Peer, setting.Key, own.Source))
			}
		case !setting.Stored:
			warnings = append(warnings, setting.Key+" was not set")
		}
	}
	return warnings
}

// awaitSettings returns when no peer is about to apply s. The peer that is asked restarts too.
func awaitSettings(ctx context.Context, client *adminapi.Client, s adminwire.Settings, out io.Writer) error {
	var unanswered error
	done, progressed, told := map[string]bool{}, time.Now(), time.Time{}
	busy := map[string]time.Time{} // when a peer was last known to be at it
	for {
		var pending []string
		for _, p := range s.Peers {
			if p.State == adminwire.SettingsPending || p.State == adminwire.SettingsIgnored && busy[p.Name].IsZero() {
				busy[p.Name] = time.Now()
			}
			if p.State == adminwire.SettingsApplied && !done[p.Name] {
				done[p.Name], progressed = true, time.Now()
				fmt.Fprintf(out, "%s is done\n", p.Name)
			} else if !done[p.Name] && p.State != adminwire.SettingsBlocked && time.Since(busy[p.Name]) < restartTime {
				pending = append(pending, p.Name)
			}
		}
		if len(pending) > 0 && time.Since(progressed) > restartTime && told != progressed {
			told = progressed
			fmt.Fprintf(out, "Waiting for %s. A peer that does not come back holds up the others for two minutes.\n",
				strings.Join(pending, ", "))
		}
		switch {
		case len(pending) == 0:
			return reportSettings(s, out)
		case time.Since(progressed) > settingsPatience:
			return errors.Join(fmt.Errorf("the settings are stored, but not known to be applied on %s: see `rookery status`",
				strings.Join(pending, ", ")), unanswered)
		case !backoff.Sleep(ctx, time.Second/2):
			return fmt.Errorf("the peers go on applying the settings: %w", ctx.Err())
		}
		asking, cancel := context.WithTimeout(ctx, 10*time.Second)
		newer, err := client.Settings(asking)
		cancel()
		if unanswered = err; err == nil && newer.Serial >= s.Serial {
			s = newer
		}
	}
}

// reportSettings is an error if a peer that runs lacks some of the settings.
func reportSettings(s adminwire.Settings, out io.Writer) error {
	lacks := func(p adminwire.PeerSettings) bool { return p.State != adminwire.SettingsAway && peerNotes(p) != nil }
	if !printPeerNotes(out, s) {
		fmt.Fprintln(out, "All peers have the settings.")
	}
	if slices.ContainsFunc(s.Peers, lacks) {
		return errors.New("the settings are stored, but not all peers use them")
	}
	return nil
}

func printPeerNotes(out io.Writer, s adminwire.Settings) (printed bool) {
	for _, p := range s.Peers {
		for _, note := range peerNotes(p) {
			fmt.Fprintln(out, printable.Line(p.Name+" "+note))
			printed = true
		}
	}
	return printed
}

// peerNotes go on from the name of a peer that does not run with all the settings.
func peerNotes(p adminwire.PeerSettings) (notes []string) {
	switch p.State {
	case adminwire.SettingsPending:
		return []string{"has yet to apply the last change."}
	case adminwire.SettingsAway:
		return []string{"is away, and applies the settings when it is back."}
	case adminwire.SettingsIgnored:
		return []string{"has not reported its settings: it is starting."}
	case adminwire.SettingsBlocked:
		return []string{"cannot restart by itself: " + p.Blocked}
	}
	for _, key := range slices.Sorted(maps.Keys(p.Unused)) {
		notes = append(notes, "runs without the site's "+key+": "+p.Unused[key])
	}
	return notes
}

// settingsApart are rows for the settings that have verbs of their own. Those tell why they cannot be read.
func settingsApart(ctx context.Context, client *adminapi.Client) [][3]string {
	backups, alerts := "unknown", "unknown"
	if s, err := client.BackupSchedule(ctx); err == nil && (s.Off || s.To == "") {
		backups = "none"
	} else if err == nil {
		backups = "every " + cli.FormatDuration(s.Every) + " to " + s.To
	}
	if s, err := client.Alerts(ctx); err == nil {
		var names []string
		for _, r := range s.Receivers {
			names = append(names, r.Name)
		}
		if s.Heartbeat != nil {
			names = append(names, "a heartbeat")
		}
		alerts = cmp.Or(strings.Join(names, ", "), "none")
	}
	return [][3]string{{"(backups)", backups, "see `rookery backup schedule`"}, {"(alerts)", alerts, "see `rookery alerts`"}}
}

func printSettings(out io.Writer, s adminwire.Settings, all bool, apart [][3]string) error {
	var rows [][3]string
	for _, setting := range s.Settings {
		switch {
		case setting.Stored:
			rows = append(rows, [3]string{setting.Key, setting.Value, "cluster"})
		case (all || setting.Key == "site-address") && len(setting.Own) < len(s.Peers):
			rows = append(rows, [3]string{setting.Key, setting.Value, "default"})
		}
		first := len(rows)
		for _, own := range setting.Own {
			from := own.Source + " of "
			same := func(row [3]string) bool { return row[1] == own.Value && strings.HasPrefix(row[2], from) }
			if i := slices.IndexFunc(rows[first:], same); i >= 0 {
				rows[first+i][2] += ", " + own.Peer
			} else {
				rows = append(rows, [3]string{setting.Key, own.Value, from + own.Peer})
			}
		}
	}
	w := tabwriter.NewWriter(out, 0, 0, 3, ' ', 0)
	fmt.Fprintln(w, "SETTING\tVALUE\tFROM")
	for _, row := range append(rows, apart...) {
		fmt.Fprintf(w, "%s\t%s\t%s\n", printable.Line(row[0]), printable.Line(cmp.Or(row[1], "none")), printable.Line(row[2]))
	}
	err := w.Flush()
	printPeerNotes(out, s)
	return err
}
