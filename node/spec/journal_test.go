package spec

import (
	"fmt"
	"testing"

	"github.com/rundigitalplatform/rookery/runtime"
)

func TestOnlyPostgresIgnoresTheFileSystemType(t *testing.T) {
	postgres := runtime.Image{Env: []string{"PGDATA=/var/lib/postgresql/data"}}
	for _, c := range []struct {
		env   []runtime.EnvVar
		image runtime.Image
		want  string
	}{
		{nil, runtime.Image{Env: []string{"PGDATABASE=shop"}}, "[]"},
		{nil, postgres, "[{IGNORE_DATABASE_FSTYPE true}]"},
		{[]runtime.EnvVar{{Name: "PGDATA", Value: "/db"}}, runtime.Image{}, "[{PGDATA /db} {IGNORE_DATABASE_FSTYPE true}]"},
		{[]runtime.EnvVar{{Name: ignoreFSType, Value: "false"}}, postgres, "[{IGNORE_DATABASE_FSTYPE false}]"},
	} {
		if got := fmt.Sprint(allowJournal(c.env, c.image)); got != c.want {
			t.Errorf("%v in %v becomes %s", c.env, c.image.Env, got)
		}
	}
}
