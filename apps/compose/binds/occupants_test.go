package binds

import (
	"errors"
	"os/exec"
	"testing"

	"github.com/rundigitalplatform/rookery/internal/testing/privileged"
)

func TestWriters(t *testing.T) {
	privileged.Require(t)
	for script, want := range map[string]int{
		`exec 7>"$0/db/log"`: 1, `mount --bind "$0/db" /mnt`: 1,
		`exec 7<"$0/db"`: 0, `mount --bind -o ro "$0/db" /mnt`: 0, `exec 7>"$0/db.log"`: 0,
	} {
		dir := t.TempDir()
		cmd := exec.Command("unshare", "-m", "sh", "-ec", `mkdir "$0/db"; `+script+"; echo; read line || true", dir)
		in, _ := cmd.StdinPipe()
		out, _ := cmd.StdoutPipe()
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		_, unready := out.Read(make([]byte, 1))
		got, err := Writers(dir + "/db")
		if err := errors.Join(unready, err, in.Close(), cmd.Wait()); err != nil || len(got) != want {
			t.Errorf("%s: got %v, %v", script, got, err)
		}
	}
}
