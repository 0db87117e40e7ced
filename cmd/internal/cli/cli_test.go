package cli

import (
	"errors"
	"io"
	"io/fs"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"
)

func TestDurations(t *testing.T) {
	for text, want := range map[string]string{
		"30d": "30d", "2w": "14d", "1w1d": "8d", "1d12h": "1d12h", "1.5d": "1d12h", "90m": "1h30m", "24h": "1d",
		" 10s ": "10s", "1h0m10s": "1h0m10s", "1d1ms": "1d1ms",
		"": "", "d": "", "5": "", "-1d": "", "-1h": "", "1d-1h": "", "0": "", "0d": "", "1h1d": "", "1..2d": "",
		"200000d": "", "106751d24h": "",
	} {
		var d time.Duration
		value := Duration(&d, time.Minute)
		if err := value.Set(text); (err != nil) != (want == "") || err == nil && value.String() != want {
			t.Errorf("%q is %s, %v; want %q", text, value, err, want)
		}
	}
	var d time.Duration
	if err := DurationOrZero(&d, time.Minute).Set("0"); err != nil || d != 0 {
		t.Errorf("0 is %s, %v", d, err)
	}
}

func TestTextAsPeopleSaveIt(t *testing.T) {
	for name, saved := range map[string]string{
		"plain": "aä\nb\n", "BOM and CRLF": "\ufeffaä\r\nb\r\n", "CR": "aä\rb\r",
		"UTF-16 LE":          "\xff\xfea\x00\xe4\x00\r\x00\n\x00b\x00\n\x00",
		"UTF-16 BE":          "\xfe\xff\x00a\x00\xe4\x00\n\x00b\x00\n",
		"UTF-16 LE, no mark": "a\x00\xe4\x00\n\x00b\x00\n\x00",
		"UTF-16 BE, no mark": "\x00a\x00\xe4\x00\n\x00b\x00\n",
	} {
		if got, err := ReadText("-", strings.NewReader(saved)); got != "aä\nb\n" || err != nil {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	}
	if got, err := DecodeText([]byte("\xe4 is Latin-1")); got != "\xe4 is Latin-1" || err != nil {
		t.Errorf("other bytes became %q, %v", got, err)
	}
	for _, bad := range []string{"\xff\xfea", strings.Repeat("x", maxText+1)} {
		if _, err := ReadText("-", strings.NewReader(bad)); err == nil {
			t.Errorf("%.10q was read", bad)
		}
	}
	if _, err := ReadText(filepath.Join(t.TempDir(), "none"), nil); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a missing file: %v", err)
	}
}

func TestProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		NewProgress(&out, "short", 1).Done()
		p := NewProgress(&out, "app.tar", 100<<20)
		if _, err := io.Copy(io.Discard, p.Reader(strings.NewReader(strings.Repeat("x", 10<<20)))); err != nil {
			t.Fatal(err)
		}
		time.Sleep(16 * time.Second)
		p.Set(40<<20, 0)
		time.Sleep(8 * time.Second)
		p.Done()
		p.Done()
		const want = `app.tar: 10MiB of 100MiB (10%), 2MiB/s, 45s left
app.tar: 10MiB of 100MiB (10%), 1MiB/s, 1m30s left
app.tar: 10MiB of 100MiB (10%), 0B/s
app.tar: 40MiB, 3MiB/s
app.tar: 40MiB in 24s, 1.667MiB/s
`
		if out.String() != want {
			t.Errorf("got\n%swant\n%s", &out, want)
		}
	})
}

func TestOutput(t *testing.T) {
	value := []map[string]any{{"name": "a\u009b", "bytes": int64(1) << 40}}
	for args, want := range map[string]string{
		"":              "table",
		"--json":        `[{"bytes":1099511627776,"name":"a\u009b"}]` + "\n",
		"--json=false":  "table",
		"-ojson":        "[\n  {\n    \"bytes\": 1099511627776,\n    \"name\": \"a\\u009b\"\n  }\n]\n",
		"--output=yaml": "- bytes: 1099511627776\n  name: \"a\\x9B\"\n",
		"-o wide":       "table",
	} {
		c := &cobra.Command{}
		o := OutputFlag(c).WithJSONFlag(c)
		var out strings.Builder
		err := errors.Join(c.ParseFlags(strings.Fields(args)),
			o.Print(&out, value, func() error { _, err := out.WriteString("table"); return err }))
		if err != nil || out.String() != want {
			t.Errorf("%q: %q, %v; want %q", args, &out, err, want)
		}
	}
}

func TestHelpOnANarrowScreen(t *testing.T) {
	c := &cobra.Command{
		Use: "pack FILE", Short: "Pack a file", Example: "  pack a",
		Long: "One paragraph\nthat is wrapped anew, because it is too long.\n\n  This stays.",
	}
	c.Flags().StringSliceP("zone", "z", []string{"a", "b"}, "the zones in which the file is packed")
	c.Flags().Bool("a-flag-with-a-long-name", false, "does nothing")
	Group(c.Flags(), "Network", "zone")
	const want = `Pack a file.

Examples:
  pack a

One paragraph that is wrapped anew, because it is too long.

  This stays.

Usage:
  pack FILE [flags]

Network:
  -z, --zone strings  the zones in which the file is packed
                      (default: a,b)

Flags:
      --a-flag-with-a-long-name
          does nothing
`
	if got := Help(c, 60); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}
