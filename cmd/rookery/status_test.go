package main

import (
	"errors"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
)

func TestStatusPrintsTextAsText(t *testing.T) {
	var out strings.Builder
	said := "probe: \x1b[2J\x1b[H\r\nNothing is wrong.\u009b\u202e\x9b größer"
	if err := printStatus(&out, adminapi.Status{Problems: []adminapi.Problem{{What: said, Do: said}}}); err != nil {
		t.Fatal(err)
	}
	if want := `! probe: \x1b[2J\x1b[H  Nothing is wrong.\u009b\u202e� größer`; !strings.Contains(out.String(), want) || strings.ContainsAny(out.String(), "\x1b\r") {
		t.Errorf("got %q, want %q in it", out.String(), want)
	}
}

func TestStatusCheck(t *testing.T) {
	for want, problems := range [][]adminapi.Problem{nil, {{Severity: adminapi.Warning}, {}}, {{Severity: adminapi.Warning}, {Severity: adminapi.Critical}}} {
		var got checkError
		if errors.As(checked(problems), &got); got.code != want {
			t.Errorf("%+v: exit code %d, want %d", problems, got.code, want)
		}
	}
}
