package filecopy

import (
	"context"
	"io"
	"os"
	"os/exec"
	"testing"

	"github.com/rundigitalplatform/rookery/volume/files/archive"
	"github.com/rundigitalplatform/rookery/volume/files/filetools"
)

// thisMachine runs the peer's tools without a container.
type thisMachine struct{ Container }

func (thisMachine) Tar(ctx context.Context, in io.Reader, out io.Writer, args ...string) error {
	return filetools.Run(ctx, append([]string{"tar"}, args...), in, out)
}

func (thisMachine) Remove(ctx context.Context, files ...string) error {
	return filetools.Run(ctx, append([]string{"rm", "-rf", "--"}, files...), nil, nil)
}

func TestMirrorFollowsLinksAndReplacesKinds(t *testing.T) {
	dir := t.TempDir()
	shell := func(script string) string {
		out, err := exec.Command("sh", "-ec", "cd "+dir+";"+script).CombinedOutput()
		if err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		return string(out)
	}
	shell(`mkdir -p from/linked from/wasfile from/new/deep to/wasdir/x to/gone/x to/kept elsewhere
		echo a >from/linked/f; echo b >from/wasdir; echo c >from/new/deep/f; chmod 750 from/new/deep/f
		ln -s /nowhere from/link; mkfifo from/pipe; touch to/wasfile; ln -s $PWD/elsewhere to/linked`)
	m := Mirror{Files: map[string]string{}, WithDir: func(dir string, use func(string) error) error { return use(dir) }}
	for _, name := range []string{"linked", "linked/f", "wasfile", "wasdir", "wasdir/x", "new/deep/f", "link", "pipe", "gone", "gone/x"} {
		m.Files[dir+"/to/"+name] = dir + "/from/" + name
	}
	if err := m.Into(t.Context(), thisMachine{}, archive.Owner{UID: os.Getuid(), GID: os.Getgid()}); err != nil {
		t.Fatal(err)
	}
	const want = "kept:d link:l linked:l new/deep/f:f new/deep:d new:d wasdir:f wasfile:d a b 750\n"
	got := shell(`echo $(find to -mindepth 1 -printf '%P:%y\n' | LC_ALL=C sort; cat elsewhere/f to/wasdir; stat -c %a to/new/deep/f)`)
	if got != want {
		t.Errorf("got  %swant %s", got, want)
	}
}
