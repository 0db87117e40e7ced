package deploy

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/pmezard/go-difflib/difflib"
	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/apps/compose/load"
)

// ConsoleOptions say how `up` in a directory deals with edits in the console.
type ConsoleOptions struct {
	// Discards is asked if `up` would undo an edit that the directory lacks, and has to show it before it refuses.
	// nil: `up` fails with that error.
	Discards func(*EditedError) bool
	// OtherEnvFile: the variables do not come from the directory's .env, so no edit of them is written there.
	OtherEnvFile bool
}

// EditedError says that the project was edited in the console, and that the directory's files would undo that.
type EditedError struct {
	Project string
	// Editor is set if that was no administrator.
	Editor string
	// Difference is a unified diff from the directory to the console, without the values of variables and secrets.
	Difference string
}

// Summary is the error without the ways on.
func (e *EditedError) Summary() string {
	by := ""
	if e.Editor != "" {
		by = fmt.Sprintf(" by %q, who is no administrator", e.Editor)
	}
	return fmt.Sprintf("project %s was edited in the console%s, and the files here lack that edit:\n%s", e.Project, by, e.Difference)
}

func (e *EditedError) Error() string {
	return e.Summary() + "Nothing was changed. " + e.advice()
}

func (e *EditedError) advice() string {
	return "To keep the edit, make it here too: `rookery compose -p " + e.Project + " config --write-to NEW_DIRECTORY` " +
		"gives you the console's files. To undo it, add --discard-edits"
}

// checkConsoleEdits has the user decide before the files of a directory undo an edit in the console.
func (u *upgrade) checkConsoleEdits() error {
	live := u.before.objects[key{kindSecret, compose.FilesName}]
	if u.options.Files == nil || u.edited != nil || live == nil {
		return nil
	}
	secrets, err := allTyped[v1.Secret]([]*object{live})
	if err != nil {
		return err
	}
	version := string(secrets[0].Data[compose.VersionKey])
	stored, baseline, edited := u.consoleEdit(secrets[0])
	if !edited || version == u.settledFiles {
		return nil
	}
	here := directoryFiles{*u.options.Files, u.model, u.survey.Site.Files}
	lost := &EditedError{u.Name, secrets[0].Annotations[editedByAnnotation], here.lacking(stored, baseline)}
	switch discards := u.options.Console.Discards; {
	case lost.Difference == "":
	case u.client.DryRun:
		u.warn("", "%s", strings.TrimSpace(lost.Summary()))
	case discards == nil:
		return lost
	case !discards(lost):
		return errors.New("nothing was changed. " + lost.advice())
	}
	u.settledFiles = version
	return nil
}

// consoleEdit reads the Secret with the files. edited is false if they are a directory's, or are spoiled.
func (p *Project) consoleEdit(secret *v1.Secret) (stored compose.Files, baseline compose.Baseline, edited bool) {
	text, edited := secret.Data[compose.BaselineKey]
	if json.Unmarshal(text, &baseline) != nil {
		baseline = compose.Baseline{} // then all files count as edited
	}
	edited = edited || p.record[recordDirectory] == compose.ConsoleOrigin // an earlier version keeps no baseline
	readable := secret.Type == filesType && json.Unmarshal(secret.Data[compose.FilesKey], &stored) == nil
	return stored, baseline, edited && readable && stored.Validate() == nil
}

// nextBaseline is the value of [compose.BaselineKey] when the console replaces the files of a Secret, which may be nil.
// It is nil if the files stay those of the directory.
func (p *Project) nextBaseline(secret *v1.Secret, files compose.Files) []byte {
	baseline := compose.Baseline{}
	if secret != nil {
		stored, earlier, edited := p.consoleEdit(secret)
		if baseline = earlier; !edited && stored.Version() == files.Version() {
			return nil
		} else if !edited {
			baseline = stored.Baseline()
		}
	}
	return []byte(jsonOf(baseline))
}

// directoryFiles are those that an `up` brings.
type directoryFiles struct {
	collected compose.Files
	model     *types.Project
	disk      fs.FS
}

// lacking returns the differences of those files that the console has changed since the baseline.
func (d directoryFiles) lacking(stored compose.Files, baseline compose.Baseline) string {
	names, now := maps.Clone(baseline), stored.Baseline()
	if names == nil {
		names = compose.Baseline{}
	}
	maps.Copy(names, now)
	var all strings.Builder
	for _, name := range slices.Sorted(maps.Keys(names)) {
		theirs, kept := stored.Find(name)
		ours, used := d.collected.Find(name)
		switch {
		case now[name] == baseline[name], used == kept && ours.Text == theirs.Text:
		case name == ".env":
			all.WriteString(d.otherVariables(ours, theirs))
		case !used && !slices.Contains(stored.Compose, name) && d.onDisk(theirs):
		case d.isPrivate(name):
			fmt.Fprintf(&all, "%s differs; its values are not shown\n", name)
		default:
			diff, _ := difflib.GetUnifiedDiffString(difflib.UnifiedDiff{ // it writes to memory
				A: lines(ours.Text), B: lines(theirs.Text), FromFile: name + " (here)", ToFile: name + " (console)", Context: 2,
			})
			all.WriteString(diff)
		}
	}
	return all.String()
}

func lines(text string) []string {
	if text == "" {
		return nil
	}
	return difflib.SplitLines(strings.TrimSuffix(text, "\n"))
}

// otherVariables names those that have other values here. A stored .env has only the variables that are used, sorted.
func (d directoryFiles) otherVariables(ours, theirs compose.File) string {
	used, _, unread := load.Variables(ours.Name, []byte(ours.Text), nil)
	wanted, _, err := load.Variables(theirs.Name, []byte(theirs.Text), nil)
	if errors.Join(unread, err) != nil {
		return ".env differs; its values are not shown\n"
	}
	names := slices.Concat(slices.Collect(maps.Keys(used)), slices.Collect(maps.Keys(wanted)))
	names = slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(names))), func(name string) bool {
		return name == "PWD" || wanted[name] == d.model.Environment[name]
	})
	if len(names) == 0 {
		return ""
	}
	return ".env differs in " + strings.Join(names, ", ") + "; the values are not shown\n"
}

// onDisk tells whether the directory has a file that `up` does not store, such as one in a mounted directory.
func (d directoryFiles) onDisk(f compose.File) bool {
	path := strings.TrimPrefix(filepath.Join(d.model.WorkingDir, f.Name), "/")
	if info, err := fs.Stat(d.disk, path); err != nil || !info.Mode().IsRegular() || info.Size() != int64(len(f.Text)) {
		return false
	}
	text, err := fs.ReadFile(d.disk, path)
	return err == nil && string(text) == f.Text
}

// isPrivate tells an env file, and the file of a secret.
func (d directoryFiles) isPrivate(name string) bool {
	private := []any{d.model.Secrets}
	for _, service := range d.model.AllServices() {
		private = append(private, service.EnvFiles)
	}
	return filepath.Ext(name) == ".env" || strings.Contains(jsonOf(private), jsonOf(filepath.Join(d.model.WorkingDir, name)))
}
