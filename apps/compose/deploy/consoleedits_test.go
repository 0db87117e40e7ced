package deploy

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/api/compose"
)

// consoleOf is the console of a project that has a directory.
func consoleOf(u *user) *user {
	console := newEditor(u.t, u.name)
	console.client.Unattended.Origin = u.dir
	return console
}

func TestUpAsksBeforeItUndoesAnEditInTheConsole(t *testing.T) {
	t.Parallel()
	const first, edited = "services:\n  web: {image: a}\n", "services:\n  web: {image: b}\n"
	u := newUser(t, "edit-asks")
	up := func(text string, discards func(*EditedError) bool) error {
		return u.up(text, UpOptions{Files: new(filesOf(text)), Console: ConsoleOptions{Discards: discards}})
	}
	u.must(up(first, nil))
	console := consoleOf(u)
	u.must(console.edit(first, edited))
	u.must(console.edit(edited, edited))
	u.fails(up(first, nil), "-  web: {image: a}\n+  web: {image: b}\n", "--discard-edits")
	u.wantNoWrites()
	u.fails(up(first, func(*EditedError) bool { return false }), "nothing was changed")
	u.wantNoWrites()
	u.must(up(edited, nil)) // the edit was made here too
	u.must(up(first, nil))

	u.must(console.edit(first, edited))
	u.must(up(first, func(*EditedError) bool { return true }))
	u.wantStored(first, false)
	u.must(console.edit(first, first)) // as Pull and update
	u.must(up(edited, nil))
}

func TestWhatADirectoryLacks(t *testing.T) {
	t.Parallel()
	u := newUser(t, "edit-lacks")
	u.must(os.WriteFile(filepath.Join(u.dir, "page.html"), []byte("hello"), 0o600))
	files := func(nameAndText ...string) (all compose.Files) {
		for i := 0; i < len(nameAndText); i += 2 {
			all.Files = append(all.Files, compose.File{Name: nameAndText[i], Text: nameAndText[i+1]})
		}
		return all
	}
	model := u.model("services: {web: {image: a}}\nsecrets: {key: {file: ./key}}")
	model.Environment = map[string]string{"A": "1", "B": "2", "UNUSED": "3"}
	here := directoryFiles{files(".env", "A=1\nB=2\n", "key", "old", "site.conf", "mine"), model, os.DirFS("/")}
	baseline := files(".env", "A=1\nB=2\n", "key", "old", "site.conf", "old").Baseline()
	for want, stored := range map[string]compose.Files{
		"":                     files(".env", "# new\nB='2'\nA=1\nUNUSED=3", "key", "old", "site.conf", "old", "page.html", "hello"),
		".env differs in A, B": files(".env", "A=sesame\n", "key", "old", "site.conf", "old"),
		"key differs":          files(".env", "A=1\nB=2\n", "key", "sesame", "site.conf", "mine"),
		"-mine\n":              files(".env", "A=1\nB=2\n", "key", "old"),
		"+bye\n":               files(".env", "A=1\nB=2\n", "key", "old", "site.conf", "old", "page.html", "bye"),
	} {
		if got := here.lacking(stored, baseline); !strings.Contains(got, want) || want == "" && got != "" ||
			strings.Contains(got, "sesame") {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestAnEditKeepsThePrivateFilesThatServicesHave(t *testing.T) {
	t.Parallel()
	const text = "services: {web: {image: a, secrets: [key], configs: [{source: key, mode: 0444}], " +
		"volumes: ['./key:/key.pem:ro']}}\nsecrets: {key: {file: ./key}}\nconfigs: {key: {file: ./key}}"
	u := newUser(t, "edit-private")
	u.must(os.WriteFile(filepath.Join(u.dir, "key"), []byte("sesame"), 0o600))
	if os.Getuid() == 0 {
		u.must(os.Chown(filepath.Join(u.dir, "key"), 1234, 1234))
	}
	u.must(u.up(text, UpOptions{Files: new(filesOf(text))}))
	before, console := u.ids(), consoleOf(u)
	u.must(console.edit(text, text))
	u.wantReplaced(before)
	u.must(u.do(func(ctx context.Context, p *Project) error { return p.Down(ctx, DownOptions{}) }))
	u.fails(console.edit(text, text), "key is not among the files in the cluster")
}
