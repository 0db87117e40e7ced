package load

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
)

// chain repeats a line for 1 to n, with that number for THIS and the one before it for LAST.
func chain(n int, line string) string {
	var text strings.Builder
	for i := range n {
		text.WriteString(strings.NewReplacer("THIS", fmt.Sprint(i+1), "LAST", fmt.Sprint(i)).Replace(line) + "\n")
	}
	return text.String()
}

func TestLimits(t *testing.T) {
	const c, plain = "compose.yaml", "services: {s0: {image: a}}\n"
	with := func(keys string) string { return "services:\n s0: {image: a, " + keys + "}\n" }
	doubling := "V0=aaaaaaaa\n" + chain(23, "VTHIS=${VLAST}${VLAST}")
	deep := plain + "x-a: " + strings.Repeat("[", 200) + strings.Repeat("]", 200)
	large := strings.Repeat("x", 1<<20)
	diamonds := files{c: "include: [0.yaml]", "12.yaml": plain}
	for i := range 12 {
		diamonds[fmt.Sprint(i, ".yaml")] = fmt.Sprintf("include: [%d.yaml, %[1]d.yaml]", i+1)
	}
	for name, test := range map[string]struct {
		files files
		want  string
	}{
		".env":               {files{c: plain, ".env": doubling}, "32 MiB"},
		"env_file":           {files{c: with("env_file: a"), "a": doubling}, "32 MiB"},
		"label_file":         {files{c: with("label_file: a"), "a": doubling}, "32 MiB"},
		"an include's .env":  {files{c: "include: [a/b]", "a/b": plain, "a/.env": doubling}, "32 MiB"},
		"interpolation":      {files{c: plain + "x-a: " + strings.Repeat("$A", 40), ".env": "A=" + large}, "32 MiB"},
		"defaults":           {files{c: plain + "x-a: " + strings.Repeat("${A:-a}", 1000)}, "split it"},
		"size":               {files{c: plain + strings.Repeat("#"+large, 4)}, "4 MiB"},
		"an endless file":    {files{c: with("env_file: /dev/zero")}, "4 MiB"},
		"depth":              {files{c: deep}, "100 levels"},
		"an include's depth": {files{c: "include: [{path: a/b}]", "a/b": "include: [$F]", "a/.env": "F=c", "a/c": deep}, "100 levels"},
		"a base's depth":     {files{c: with("extends: {file: a, service: s0}"), "a": deep}, "100 levels"},
		"aliases":            {files{c: plain + "x-0: &a0 {a: b}\n" + chain(18, "x-THIS: &aTHIS {<<: [*aLAST, *aLAST]}")}, "16 MiB"},
		"documents":          {files{c: chain(101, "---\n"+plain)}, "100 YAML documents"},
		"includes":           {diamonds, "1000 files"},
		"an include cycle":   {files{c: "include: [{path: [a, compose.yaml]}]", "a": plain}, "include cycle"},
		"extends":            {files{c: with("user: "+large) + chain(40, " sTHIS: {extends: s0}")}, "32 MiB"},
		"an extends cycle":   {files{c: with("extends: s0")}, "circular"},
		"services":           {files{c: with("") + chain(1000, " sTHIS: {image: a}")}, "1001 services"},
		"port ranges":        {files{c: with("ports: [1-65535, 1-65535/udp]")}, "100000 ports"},
		"a dependency cycle": {files{c: with("depends_on: [b]") + " b: {image: a, links: [s0]}"}, "b -> s0 -> b"},
		"a missing service":  {files{c: with("depends_on: [b]")}, `undefined service "b"`},
	} {
		t.Run(name, func(t *testing.T) {
			enter(t, test.files)
			if _, _, err := Project(t.Context(), Options{}); !strings.Contains(fmt.Sprint(err), test.want) {
				t.Errorf("%.300v, want %q", err, test.want)
			}
		})
	}
}

func TestManyPathsBetweenServicesAreNotWalked(t *testing.T) {
	enter(t, files{"compose.yaml": "services:\n a0: {image: a}\n b0: {image: a}\n" +
		chain(50, " aTHIS: &sTHIS {image: a, depends_on: [aLAST, bLAST]}\n bTHIS: *sTHIS")})
	if project, _ := must(t, Options{}); !project.Services["b50"].DependsOn["a49"].Required {
		t.Errorf("b50 depends on %v", project.Services["b50"].DependsOn)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, _, err := Project(ctx, Options{}); !errors.Is(err, context.Canceled) {
		t.Errorf("without a client: %v", err)
	}
}
