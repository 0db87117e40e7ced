package filecopy

import (
	"context"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/internal/testing/deepdir"
	"github.com/rundigitalplatform/rookery/volume/files/archive"
	"github.com/rundigitalplatform/rookery/volume/files/filetools"
)

// shell is a container with this machine's files, whose tar is this script.
type shell string

const plainTar shell = `tar "$@"`

func (s shell) Tar(ctx context.Context, stdin io.Reader, stdout io.Writer, args ...string) error {
	c := exec.CommandContext(ctx, "sh", append([]string{"-c", string(s), "sh"}, args...)...)
	c.Stdin, c.Stdout = stdin, stdout
	return c.Run()
}

func (shell) Test(ctx context.Context, operator, file string) (bool, error) {
	return exec.CommandContext(ctx, "test", operator, file).Run() == nil, nil
}

func (shell) Resolve(_ context.Context, file string) (string, error) {
	return filepath.EvalSymlinks(file)
}

// scratch is a container with this machine's files, and the peer's tools.
type scratch struct{}

func (scratch) Tar(ctx context.Context, stdin io.Reader, stdout io.Writer, args ...string) error {
	return filetools.Run(ctx, append([]string{"tar"}, args...), stdin, stdout)
}

func (scratch) Test(ctx context.Context, operator, file string) (bool, error) {
	return filetools.Run(ctx, []string{"test", operator, file}, nil, nil) == nil, nil
}

func (scratch) Resolve(ctx context.Context, file string) (string, error) {
	var out strings.Builder
	err := filetools.Run(ctx, []string{"readlink", "-f", file}, nil, &out)
	return strings.TrimSpace(out.String()), err
}

func sh(t *testing.T, script string) string {
	t.Helper()
	out, err := exec.Command("sh", "-ec", script).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return string(out)
}

// enter makes a working directory with sources and destinations, and returns its path with a slash.
func enter(t *testing.T) string {
	dir := t.TempDir()
	t.Chdir(dir)
	sh(t, `mkdir -p src/sub dir; echo old >file; ln -s src link; ln -s dir dirlink; ln -s file filelink; cd src
		echo data >a; ln a sub/hard; ln -s /nowhere soft; mkfifo pipe; truncate -s 1M holes
		chmod 751 a sub; touch -hd @1000000000 * .`)
	return dir + "/"
}

func describe(t *testing.T, name string) string {
	return sh(t, "find "+name+` -printf '%P %M %Ts %l\n' -type f -printf '%P %s\n' -name hard -printf '%n\n' | sort`)
}

func TestPathsMeanWhatTheyDoInDocker(t *testing.T) {
	t.Run("the image's tools", func(t *testing.T) { testPaths(t, plainTar) })
	t.Run("the peer's tools", func(t *testing.T) { testPaths(t, scratch{}) })
}

func testPaths(t *testing.T, c Container) {
	type direction func(context.Context, Container, string, string, *archive.Owner) error
	for _, row := range []string{ // source and destination; then an original and its copy, unless it fails
		"src new src new", "src new/ src new", "src dir src dir/src", "src/ dir src dir/src", "src dirlink src dir/src",
		"src/. dir src/sub dir/sub", "src/. new src new", "link new link new", "link/ dir src dir/link",
		"src/a new src/a new", "src/a file src/a file", "src/a dir src/a dir/a", "src/a filelink src/a file",
		"src file", "src/a new/", "src/a/ new", "src/a no/new", "absent dir",
	} {
		for name, copy := range map[string]direction{"in": In, "out": Out} {
			t.Run(name+" "+row, func(t *testing.T) {
				dir, words := enter(t), strings.Fields(row)
				err := copy(t.Context(), c, dir+words[0], dir+words[1], nil)
				if (err != nil) != (len(words) == 2) {
					t.Fatalf("the error is %v", err)
				}
				if err == nil && describe(t, words[2]) != describe(t, words[3]) {
					t.Errorf("got\n%swant\n%s", describe(t, words[3]), describe(t, words[2]))
				}
			})
		}
	}
}

func TestAnIncompleteArchiveReplacesNothing(t *testing.T) {
	dir := enter(t)
	for _, tar := range []shell{plainTar + "; exit 2", plainTar + "| head -c 1024", plainTar + "| head -c 514", "true"} {
		if Out(t.Context(), tar, dir+"src/a", "file", nil) == nil || StreamOut(t.Context(), tar, dir+"src/a", io.Discard) == nil {
			t.Errorf("%s: no error", tar)
		}
		if got := sh(t, "cat file; find . -name '.rookery*'"); got != "old\n" {
			t.Errorf("%s has left %q", tar, got)
		}
	}
}

func TestNothingIsWrittenBesideTheTarget(t *testing.T) {
	dir := enter(t)
	sh(t, "ln -s .. up; mkdir dir/src; ln -s .. dir/src/sub")
	for _, tar := range []shell{
		plainTar, // through the link that is there
		"tar -cf - src/a file", "tar -cPf - --transform 's,^,../../,' file",
		"tar -cf - --transform 's,^up,src/up,;s,^file,src/up/file,' up file",
	} {
		err := Out(t.Context(), tar, dir+"src", "dir", nil)
		if got := sh(t, "ls -A dir"); got != "src\n" {
			t.Errorf("%s (%v) has made %q", tar, err, got)
		}
	}
}

func TestACopyIsNoSetuidProgram(t *testing.T) {
	dir := enter(t)
	owner := &archive.Owner{UID: os.Geteuid(), GID: os.Getegid()}
	for _, id := range []string{"4711", "0"} {
		if err := Out(t.Context(), shell("tar --owner="+id+` --mode=6755 "$@"`), dir+"src/a", "new", owner); err != nil {
			t.Fatal(err)
		}
		if got := sh(t, "test -O new; stat -c %a new"); got != "755\n" {
			t.Errorf("its mode is %s", got)
		}
	}
}

func TestACopyThatIsCutOffLeavesWhatWasThere(t *testing.T) {
	t.Chdir(t.TempDir())
	cut := sh(t, "mkdir full empty; echo old >full/f; seq 9999 >f; tar -cf - f")[:5000]
	for _, dir := range []string{"full", "empty"} {
		if StreamIn(t.Context(), scratch{}, strings.NewReader(cut), dir) == nil {
			t.Error("there is no error")
		}
	}
	if got := sh(t, "find full empty -type f; cat full/f"); got != "full/f\nold\n" {
		t.Errorf("it leaves %.80q", got)
	}
}

func TestLongPathsAreCopiedOut(t *testing.T) {
	dir := enter(t)
	sh(t, "echo data >"+deepdir.Make(t, "src")+"/file")
	owner := &archive.Owner{UID: os.Geteuid(), GID: os.Getegid()}
	if err := Out(t.Context(), scratch{}, dir+"src", "new", owner); err != nil {
		t.Fatal(err)
	}
	if got := sh(t, "cat "+deepdir.Make(t, "new")+"/file"); got != "data\n" {
		t.Errorf("the copy has %q", got)
	}
}
