package compose

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/apps/delivery/errand"
)

// editsInTheConsole asks another peer than the directory's, as the console does.
func editsInTheConsole(t *testing.T) {
	p := newProject(t, "edited", map[string]string{"key": "sesame", ".env": "# mine\nWORD=one\nOTHER=x\n", "compose.yaml": `
services:
  app:
    image: localhost/busybox:1
    command: sleep 1000
    stop_grace_period: 0s
    environment: [WORD, STEP=1]
    secrets: [key]
    volumes: ["/etc/localtime:/etc/localtime:ro"]
secrets: {key: {file: ./key}}
`})
	here := func(script string) string { return cluster.Must(t, p.host, "env", "-C", p.dir, "sh", "-c", script) }
	edit := func(oldAndNew ...string) string {
		var files compose.Files
		stored := here(`rookery -n edited get secret compose-files -o 'jsonpath={.data.files\.json}' | base64 -d`)
		if err := json.Unmarshal([]byte(stored), &files); err != nil {
			t.Fatal(err)
		}
		base := files.Version()
		for i, f := range files.Files {
			files.Files[i].Text = strings.NewReplacer(oldAndNew...).Replace(f.Text)
		}
		body, _ := json.Marshal(errand.Project{Files: files, Base: base})
		return cluster.Must(t, "h2", "sh", "-c",
			`printf %s "$0" | rookery create --raw /rookery/v1/namespaces/edited/compose/up -f -`, string(body))
	}
	here("chmod 600 key && chown 1234 key compose.yaml")
	p.must("up", "-d")

	contains(t, edit("STEP=1", "STEP=2", "WORD=one", "WORD=two"), "is also written")
	contains(t, here("cat .env compose.yaml; stat -c %u compose.yaml"), "# mine\nWORD=two\nOTHER=x\n", "STEP=2", "1234")
	contains(t, p.sh("app", "echo $WORD $STEP $(cat /run/secrets/key) $(stat -c '%u %a' /run/secrets/key)"), "two 2 sesame 1234 600")
	if out := p.must("up", "-d"); strings.Contains(out, "Recreated") {
		t.Errorf("the directory's files are not the console's:\n%s", out)
	}

	here("echo '# changed here' >>compose.yaml")
	contains(t, edit("STEP=2", "STEP=3"), "is not written")
	p.refused([]string{"up", "-d", "--yes"}, "+    environment: [WORD, STEP=3]", "Nothing was changed")
	contains(t, p.must("up", "-d", "--discard-edits"), "Recreated")
}
