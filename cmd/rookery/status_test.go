package main

import (
	"errors"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/api/adminwire"
)

func TestStatusPrintsTextAsText(t *testing.T) {
	var out strings.Builder
	said := "probe: \x1b[2J\x1b[H\r\nNothing is wrong.\u009b\u202e\x9b größer"
	if err := printStatus(&out, adminapi.Status{Problems: []adminwire.Problem{{What: said, Do: said}}}); err != nil {
		t.Fatal(err)
	}
	if want := `! probe: \x1b[2J\x1b[H  Nothing is wrong.\u009b\u202e� größer`; !strings.Contains(out.String(), want) || strings.ContainsAny(out.String(), "\x1b\r") {
		t.Errorf("got %q, want %q in it", out.String(), want)
	}
}

func TestStatusCheck(t *testing.T) {
	for want, problems := range [][]adminwire.Problem{nil, {{Severity: adminwire.Warning}, {}}, {{Severity: adminwire.Warning}, {Severity: adminwire.Critical}}} {
		var got checkError
		if errors.As(checked(problems), &got); got.code != want {
			t.Errorf("%+v: exit code %d, want %d", problems, got.code, want)
		}
	}
}
